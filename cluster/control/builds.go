package control

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// ErrTooOld: the node's build cannot read what the others write.
var ErrTooOld = errors.New("cluster: this build is older than the cluster")

// Writes reports whether what a cluster version brought may be written: all nodes know it.
func (g *Control) Writes(version int) bool { return g.Directory.Load().Version >= version }

// versionOf is the newest cluster version that all nodes know, but for those that were removed.
func versionOf(nodes []placement.Node, knows map[string]int) int {
	version := 0
	for _, n := range nodes {
		if known := max(knows[n.ID], shard.VersionFirst); n.State != placement.Removed && (version == 0 || known < version) {
			version = known
		}
	}
	return version
}

// What a node knows is a record of its own: builds from before there was a cluster version would
// refuse a member of the node's record that they do not know.
const versionSubjects = record.ControlPrefix + "cluster-version/"

func versionKey(node string) record.Key { return controlKey("cluster-version/" + node) }

func isVersionKey(k record.Key) bool { return strings.HasPrefix(string(k.Subject), versionSubjects) }

// changeVersion adds to a mutation that a node's build knows a version. Some node must know no newer
// one, or it returns ErrTooOld; and the mutation is made only if that still holds: the last such
// node may be upgraded or removed at the same moment.
func (g *Control) changeVersion(m *record.Mutation, v record.Reader, id string, knows int) error {
	knows = max(knows, shard.VersionFirst)
	for _, of := range g.Directory.Load().Nodes {
		node, _, failed := v.Get(nodeKey(of.ID))
		version, _, err := v.Get(versionKey(of.ID))
		if err := errors.Join(failed, err); err != nil {
			return err
		}
		if now, err := placement.DecodeNode(node.Body); err == nil { // else a later build wrote it
			of = now
		}
		if of.State != placement.Removed && knownIn(version.Body) <= knows {
			m.Reads = append(m.Reads,
				record.Read{Key: nodeKey(of.ID), Version: node.Version},
				record.Read{Key: versionKey(of.ID), Version: version.Version})
			return changeRecord(m, v, versionKey(id), knowing(knows))
		}
	}
	return fmt.Errorf("%w: it knows version %d, the cluster writes a newer one", ErrTooOld, knows)
}

// knowing changes a node's record to say that its build knows a version.
func knowing(version int) func(old []byte) ([]byte, error) {
	return func(old []byte) ([]byte, error) {
		if knows := strconv.Itoa(version); knows != string(old) {
			return []byte(knows), nil
		}
		return nil, nil
	}
}

// knownIn is the version that a node has registered.
func knownIn(body []byte) int {
	knows, err := strconv.Atoi(string(body))
	if err != nil {
		return shard.VersionFirst // nothing new is written as long as it cannot be told
	}
	return knows
}
