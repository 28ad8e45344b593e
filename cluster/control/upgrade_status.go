package control

import (
	"fmt"
	"maps"
	"strings"

	"vertebra/cluster/placement"
)

// supportedVersions returns the newest cluster version that each node supports, even if it holds the version back.
func (c *Versions) supportedVersions() map[string]int {
	e, supported := c.directory.Load(), map[string]int{}
	maps.Copy(supported, e.NodeVersions)
	maps.Copy(supported, c.holders(e))
	return supported
}

// upgradeProblems names the nodes that keep the cluster version below what other nodes support. It is a note, because
// that is normal during a rolling upgrade.
func upgradeProblems(nodes []placement.Node, supported map[string]int) []placement.Problem {
	newest := 0
	for _, n := range nodes {
		if n.State != placement.Removed {
			newest = max(newest, supported[n.ID])
		}
	}
	var older []string
	for _, n := range nodes {
		version, recorded := supported[n.ID]
		switch {
		case n.State == placement.Removed || version >= newest:
		case n.Down:
			older = append(older, n.ID+" (unreachable)")
		case recorded: // otherwise it is about to record its version
			older = append(older, n.ID)
		}
	}
	if len(older) == 0 {
		return nil
	}
	return []placement.Problem{{Severity: placement.Note, Text: fmt.Sprintf(
		"the upgrade is unfinished, and the new release's features stay off: upgrade or remove %s", strings.Join(older, ", "))}}
}
