package clustertest

import (
	"context"
	"fmt"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
)

// Quiet waits until no background work is due on the nodes, which must be all that run. No replica is then moving.
// Every shard is led by the node that the planner prefers, is reindexed and backfilled, and has no due timer, queued work
// or undelivered event.
//
// [StartCluster] calls it. A test calls it again after a load, so that the work that follows the load does not race with
// its requests.
func Quiet(t testing.TB, nodes ...*cluster.Node) {
	t.Helper()
	var due string
	defer func() {
		if due != "" {
			t.Log("still due:", due)
		}
	}()
	Until(t, "the cluster is quiet", func() bool {
		due = dueWork(t, nodes)
		return due == ""
	})
}

// dueWork describes some work that is due, or returns "" if there is none. The check that sends messages comes last.
func dueWork(t testing.TB, nodes []*cluster.Node) string {
	for _, n := range nodes {
		if due := dueAt(t.Context(), n); due != "" {
			return n.Identity().Node + ": " + due
		}
	}
	if err := nodes[0].Jobs().RunDue(t.Context()); err != nil {
		return fmt.Sprint("timers or events: ", err)
	}
	return ""
}

// dueAt is like dueWork, for what one node knows without asking another.
func dueAt(ctx context.Context, n *cluster.Node) string {
	if !hasRegistered(n) {
		return "the registration of the nodes"
	}
	if !n.Jobs().Backlogs.IsEmpty() {
		return "a backlog"
	}
	planned := n.Control().Directory.Load().Placement
	if len(planned.Moves)+len(planned.Splits)+len(planned.Merges) > 0 {
		return "a move, a split or a merge"
	}
	for _, s := range n.Table().Shards() {
		r := s.Local()
		if r == nil {
			continue
		}
		preferred := planned.Leader(placement.ShardID(s.ID))
		if preferred == n.Identity().Node && !r.Established() {
			return fmt.Sprint("the hand-over of shard ", s.ID)
		}
		if s.ID != 0 && jobs.Of(r).NeedsScan(ctx) {
			return fmt.Sprint("the reindexing or a backfill of shard ", s.ID)
		}
	}
	return ""
}
