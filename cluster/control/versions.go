package control

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// ErrTooOld means that the node's release does not support the cluster version.
var ErrTooOld = errors.New("cluster: this build is older than the cluster")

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

// versionOf returns the highest cluster version that all nodes support, ignoring removed ones.
func versionOf(nodes []placement.Node, supported map[string]int) int {
	version := 0
	for _, n := range nodes {
		if known := max(supported[n.ID], versions.Oldest); n.State != placement.Removed && (version == 0 || known < version) {
			version = known
		}
	}
	return max(version, versions.Oldest)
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
		return fmt.Errorf("%w: it knows version %d, and needs at least %d", ErrTooOld, supported, versions.Oldest)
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
	return fmt.Errorf("%w: it knows version %d, the cluster writes a newer one", ErrTooOld, supported)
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
