package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// The planner does not undo an operator's leadership transfer.
func TestATransferHolds(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartCluster(t, 3)[0]
		Settle(t, n)
		for _, s := range n.Table().Shards()[1:] {
			Until(t, "it leads the shard", func() bool { return n.TransferLeader(t.Context(), placement.ShardID(s.ID), "n1") == nil })
		}
		var e *control.ClusterState
		Until(t, "no node counts as slow", func() bool { // a slow node is not given leadership
			e = n.Control().Directory.Load()
			return !slices.ContainsFunc(e.Nodes, func(of placement.Node) bool { return of.Load.Slow })
		})
		settings := e.Settings
		led := func(after time.Duration) (count int) {
			settings.PinnedLeaders = e.PinnedAt(n.Now().Add(after))
			for _, l := range placement.Plan(e.Placement, e.Nodes, settings, n.Now()).Placement.Leaders {
				if l.Shard > 0 && l.Node == "n1" {
					count++
				}
			}
			return count
		}
		if all := len(n.Table().Shards()) - 1; led(0) != all || led(time.Hour) == all {
			t.Errorf("n1 is to lead %d of %d shards, and %d later", led(0), all, led(time.Hour))
		}
	})
}

// An unresponsive node can be removed as lost, even if it still gossips.
func TestAHungNodeIsRemoved(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		lines := map[string]*Link{}
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 }, WithCuttableLinks(lines))
		Settle(t, nodes[0])
		t.Cleanup(func() { lines["n3"].SetCut(false) })
		lines["n3"].SetCut(true)
		Until(t, "it is lost", func() bool {
			n, _ := nodes[0].Control().Directory.Load().Node("n3")
			return n.State == placement.Lost
		})
		refused := func(err error, want string) {
			t.Helper()
			if !errors.As(err, new(*base.RefusedError)) || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want a refusal that says %q", err, want)
			}
		}
		refused(nodes[0].RemoveNode(t.Context(), "n3", false), "remove it with --lost")
		refused(nodes[0].DrainNode(t.Context(), "n3"), "remove it with --lost")
		if err := nodes[0].RemoveNode(t.Context(), "n3", true); err != nil {
			t.Error(err)
		}
		refused(nodes[0].AddNode(t.Context(), "n3"), "empty its data folder")
		_, err := nodes[0].MoveReplica(t.Context(), 1, "", "n3")
		refused(err, "only an active one")
	})
}

// A lagging node must not remove another node that has received replicas without its knowledge.
func TestLaggingNodeCannotRemoveReplicaHolder(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 })
		Settle(t, nodes[0])
		if err := nodes[0].DrainNode(t.Context(), "n3"); err != nil {
			t.Fatal(err)
		}
		before := nodes[0].Control().Directory.Load().Placement
		before.Replicas = slices.DeleteFunc(slices.Clone(before.Replicas), func(r placement.Replica) bool { return r.Server.Node == "n3" })
		body, err := placement.EncodePlacement(before)
		if err != nil {
			t.Fatal(err)
		}
		key := record.Key{Subject: record.ControlPrefix + placement.PlacementKey, Table: record.Settings}
		nodes[0].Control().ApplyControl(&record.Mutation{Writes: []record.Write{{Key: key, Body: body}}})
		if err := nodes[0].RemoveNode(t.Context(), "n3", false); !errors.As(err, new(*base.RefusedError)) || !strings.Contains(err.Error(), "still holds replicas") {
			t.Errorf("%v, want a refusal since it holds replicas", err)
		}
	})
}

// A command is judged by the results of all earlier ones, although its node has not heard of the last yet.
func TestACommandSeesThePreviousOne(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		links := map[string]*Link{}
		nodes := StartCluster(t, 3, OneShard, WithCuttableLinks(links))
		Settle(t, nodes[0])
		lagging := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool {
			return !n.Table().ShardByID(0).Local().Group().IsLeader()
		})]
		added := StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", OneShard))
		NoError(t, lagging.Table().AwaitControl(t.Context()))

		link := links[lagging.Identity().Node]
		link.SetCut(true)
		RetryUntilLeader(t, func() error { return added.AddNode(t.Context(), "n4") })
		time.AfterFunc(time.Millisecond, func() { link.SetCut(false) })
		RetryUntilLeader(t, func() error {
			_, err := lagging.MoveReplica(t.Context(), 1, "", "n4")
			return err
		})
	})
}
