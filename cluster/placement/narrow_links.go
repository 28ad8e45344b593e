package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
)

// FellowVoters returns the reachable servers that vote in a shard together with a node. Writes may come to depend on
// its links to them. Shards that promise no fault tolerance do not count.
func (s Status) FellowVoters(node string) (servers []Server) {
	fellows := map[string]bool{}
	for _, shard := range s.Shards {
		voters := slices.DeleteFunc(shard.with(Voter), func(r ReplicaStatus) bool { return !r.Up })
		if slices.ContainsFunc(voters, func(r ReplicaStatus) bool { return r.Node == node }) && s.promisesTolerance(shard) {
			for _, r := range voters {
				fellows[r.Node] = true
			}
		}
	}
	for _, n := range s.Nodes {
		if fellows[n.ID] && n.ID != node {
			servers = append(servers, n.Server())
		}
	}
	return servers
}

// narrowLinkProblems reports narrow links, with one line for all those of one node.
func (s Status) narrowLinkProblems() (found []Problem) {
	for _, fan := range s.linksByNode(LinkNarrow) {
		evidence := "which did not carry a probe in time"
		if l := fan.narrowest; l.BytesPerSecond > 0 {
			evidence = fmt.Sprintf("which carries %s/s and needs %s/s",
				humanize.IBytes(uint64(l.BytesPerSecond)), humanize.IBytes(uint64(l.NeedsBytesPerSecond)))
		}
		found = append(found, Problem{Severity: Risk, Kind: KindLinkNarrow, Node: fan.node.ID, Text: fmt.Sprintf(
			"%s (%s) has a narrow link to %s, %s: writes may stall if another node stops; check the network in both directions",
			fan.node.ID, orDash(fan.node.DataCentre), strings.Join(fan.peers, " and "), evidence)})
	}
	return found
}

// narrowFaults describes the narrow links on which the usable voters of a shard could depend. Any of them may be
// elected, and a leader does not resign over a narrow link, so each needs a majority without those links. cut holds the
// links that do not work at all.
func (s Status) narrowFaults(usable []string, voters int, cut map[[2]string]bool) (faults []string) {
	var narrow [][2]string
	for _, l := range s.Links {
		if l.State == LinkNarrow && slices.Contains(usable, l.Nodes[0]) && slices.Contains(usable, l.Nodes[1]) {
			narrow = append(narrow, l.Nodes)
		}
	}
	wide := func(a, b string) bool { return !cut[linkEnds(a, b)] && !slices.Contains(narrow, linkEnds(a, b)) }
	for _, ends := range narrow {
		if !reachesMajority(ends[0], usable, voters, wide) || !reachesMajority(ends[1], usable, voters, wide) {
			faults = append(faults, "the link between "+ends[0]+" and "+ends[1]+" is narrow")
		}
	}
	return faults
}
