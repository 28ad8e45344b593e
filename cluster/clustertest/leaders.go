package clustertest

import (
	"fmt"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// MeasuredAfter is long enough for the nodes to measure their links, and for the planner to act on the result.
const MeasuredAfter = 45 * time.Second

// PinLeader makes a node the leader of a shard, and lets the followers compare their logs with it.
func PinLeader(t *testing.T, nodes []*cluster.Node, id base.ShardID, node string) {
	t.Helper()
	NoError(t, nodes[0].TransferLeader(t.Context(), placement.ShardID(id), node))
	Pause(t, time.Second)
}

// Tenure is a leader with its term.
type Tenure struct {
	Node string
	Term uint64
}

// Tenures returns the tenure of each shard that has a leader.
func Tenures(nodes []*cluster.Node) map[base.ShardID]Tenure {
	found := map[base.ShardID]Tenure{}
	for _, n := range nodes {
		for _, s := range n.Table().Shards() {
			if r := s.LocalLeader(); r != nil {
				found[s.ID] = Tenure{n.Config().NodeID, r.Group().Term()}
			}
		}
	}
	return found
}

// Led counts the shards that a node leads, the control group too.
func Led(n *cluster.Node) (count int) {
	for _, s := range n.Table().Shards() {
		if r := s.Local(); r != nil && r.Established() {
			count++
		}
	}
	return count
}

// Leading returns a node that leads a data shard, and a subject of it.
func Leading(t testing.TB, nodes []*cluster.Node) (leader *cluster.Node, subject record.Subject) {
	t.Helper()
	Until(t, "a node leads", func() bool { // an election may be in progress
		for _, leader = range nodes {
			for i := range 100 {
				subject = record.Subject(fmt.Sprint("w", i))
				if r := leader.Table().ShardOf(subject).LocalLeader(); r != nil && r.Established() {
					return true
				}
			}
		}
		return false
	})
	return leader, subject
}

// CurrentStatus returns the status of the cluster, as a node reports it.
func CurrentStatus(t testing.TB, n *cluster.Node) placement.Status {
	t.Helper()
	s, err := n.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}
