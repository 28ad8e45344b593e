package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// Writes reports whether all nodes support a cluster version, so that its features may be used.
func (g *Control) Writes(version int) bool { return g.Directory.Load().Version >= version }

// versionsTimeout limits the wait in AwaitVersions, because a node may fail before it records its version.
const versionsTimeout = 5 * time.Second

// AwaitVersions waits until every node has recorded the version that it supports, for versionsTimeout at most. Until
// then a new cluster has the previous release's version, and lacks the newest features.
func AwaitVersions(ctx context.Context, g *Control) error {
	timeout := g.Host.Clock.Base.After(versionsTimeout)
	for {
		if state := g.Directory.Load(); state.Stored && state.nodesBefore(versions.Oldest) == "" {
			return nil
		}
		select {
		case <-g.Host.Clock.Base.After(planSoon / 10):
		case <-timeout:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// nodesBefore names the nodes that do not support a cluster version.
func (e *ClusterState) nodesBefore(version int) string {
	var older []string
	for _, of := range e.Nodes {
		if of.State != placement.Removed && e.NodeVersions[of.ID] < version {
			older = append(older, of.ID)
		}
	}
	return strings.Join(older, ", ")
}

// versionOf returns the lowest version that the nodes have registered, ignoring removed ones. A node that has yet to
// register counts as one of the previous release.
func versionOf(nodes []placement.Node, supported map[string]int) int {
	version := 0
	for _, n := range nodes {
		registered := cmp.Or(supported[n.ID], versions.Oldest)
		if n.State != placement.Removed && (version == 0 || registered < version) {
			version = registered
		}
	}
	return cmp.Or(version, versions.Oldest)
}

// A node's supported version is a separate record, because the oldest releases reject unknown fields in the node
// record.
const versionSubjects = record.ControlPrefix + "cluster-version/"

func versionKey(node string) record.Key { return controlKey("cluster-version/" + node) }

func isVersionKey(k record.Key) bool { return strings.HasPrefix(string(k.Subject), versionSubjects) }

// changeVersion adds a node's supported version to m. It returns ErrTooOld if that would lower the cluster version,
// that is, unless some node is at that version or below. That node joins the read set, since it may be upgraded or
// removed concurrently.
func (c *Versions) changeVersion(m *record.Mutation, v record.Reader, id string, supported int) error {
	if supported < versions.Oldest {
		return fmt.Errorf("%w: it knows version %d, and needs at least %d", base.ErrTooOld, supported, versions.Oldest)
	}
	for _, of := range c.directory.Load().Nodes {
		node, _, failed := v.Get(nodeKey(of.ID))
		version, _, err := v.Get(versionKey(of.ID))
		if err := errors.Join(failed, err); err != nil {
			return err
		}
		if now, err := placement.DecodeNode(node.Body); err == nil { // otherwise a newer release wrote it
			of = now
		}
		if of.State != placement.Removed && decodeVersion(version.Body) <= supported {
			m.Reads = append(m.Reads,
				record.Read{Key: nodeKey(of.ID), Version: node.Version},
				record.Read{Key: versionKey(of.ID), Version: version.Version})
			return changeRecord(m, v, versionKey(id), setVersion(supported))
		}
	}
	return fmt.Errorf("%w: it knows version %d, the cluster writes a newer one", base.ErrTooOld, supported)
}

// excludeSkippedReleases adds to m that every node but self has at least version [versions.Oldest], even if it is down
// or runs an older release.
//
// This build always writes the formats of that version, so no older release may return to its data. Such a release
// stops when it sees the higher cluster version. The release gate lets m commit only if most of the control group's
// voters run this build, so one node that is upgraded by mistake can still go back.
func (c *Versions) excludeSkippedReleases(m *record.Mutation, v record.Reader, self string) error {
	raise := func(old []byte) ([]byte, error) {
		if old == nil || decodeVersion(old) >= versions.Oldest {
			return nil, nil
		}
		return setVersion(versions.Oldest)(old)
	}
	for _, n := range c.directory.Load().Nodes {
		if n.ID == self || n.State == placement.Removed {
			continue
		}
		if err := changeRecord(m, v, versionKey(n.ID), raise); err != nil {
			return err
		}
	}
	return nil
}

// setVersion returns an update that sets a version record.
func setVersion(version int) func(old []byte) ([]byte, error) {
	return func(old []byte) ([]byte, error) {
		if supported := strconv.Itoa(version); supported != string(old) {
			return []byte(supported), nil
		}
		return nil, nil
	}
}

// decodeVersion decodes a version record.
func decodeVersion(body []byte) int {
	supported, err := strconv.Atoi(string(body))
	if err != nil {
		return versions.Oldest // when in doubt, enable nothing
	}
	return supported
}
