package cluster_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
)

// A bootstrap node that crashed before recording the bootstrap still opens its assigned replicas, even if the others
// have restarted since.
func TestCrashDuringBootstrap(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		one := func(c *cluster.Config) { c.Shards = 1 }
		early := NetworkConfig(t, t.TempDir(), "n3", one)
		early.Network.Expect = 3
		ctx, cancel := context.WithCancel(t.Context())
		early.Network.OnGossip = func(string) { cancel() }
		if n, err := cluster.Start(ctx, early); err == nil {
			CloseNode(t, n)
			t.Fatal("formed alone")
		}
		forgot := filepath.Join(t.TempDir(), "n3") // holds only the node's identity
		if err := os.CopyFS(forgot, os.DirFS(early.Dir)); err != nil {
			t.Fatal(err)
		}
		nodes := StartCluster(t, 3, one, func(c *cluster.Config) {
			if c.NodeID == "n3" {
				c.Dir = early.Dir
			}
		})
		Settle(t, nodes[0])
		CloseNode(t, nodes[2])
		for i := range 2 {
			CloseNode(t, nodes[i])
			forgetStamp(t, nodes[i], nodes[2]) // a node that crashes so early has shown none
			nodes[i] = restart(t, nodes[i], one, []*cluster.Node{nodes[1-i]})
		}
		AwaitReady(t, nodes[0])
		back := restart(t, nodes[2], func(c *cluster.Config) { one(c); c.Dir = forgot }, nodes)
		if back.Identity() != nodes[2].Identity() {
			t.Fatal("not the same server")
		}
		Until(t, "it has the shard", func() bool { r := back.Table().Shards()[1].Local(); return r != nil && r.IsCurrent() })
		Settle(t, nodes[0])
	})
}

// A node that was removed while it was down fails when it restarts.
func TestARemovedNodeComesBack(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 4, func(c *cluster.Config) { c.Shards = 1 })
		Settle(t, nodes[0])
		CloseNode(t, nodes[3])
		Until(t, "it is removed", func() bool { return nodes[0].RemoveNode(t.Context(), "n4", true) == nil })
		Settle(t, nodes[0])
		// Replace the leader, which would otherwise keep contacting the removed node for a minute.
		for i, n := range nodes[:3] {
			if n.Table().Shards()[0].Local().Established() {
				CloseNode(t, n)
				nodes[i] = restart(t, n, func(c *cluster.Config) { c.Shards = 1 }, []*cluster.Node{nodes[(i+1)%3]})
				break
			}
		}
		back := restart(t, nodes[3], func(c *cluster.Config) { c.Shards = 1 }, nodes)
		if err := <-back.Failed(); !errors.Is(err, base.ErrRemoved) {
			t.Errorf("it ended with %v", err)
		}
	})
}

// A node cannot run from a copy of a running node's data directory.
func TestCopiedDataDirectoryIsRejected(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		config := NetworkConfig(t, t.TempDir(), "n3")
		config.Network.Join = []string{nodes[0].Control().Connections.Gossip.Address()}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		n, err := cluster.Start(ctx, config)
		if err == nil {
			err = <-n.Failed()
			_ = n.Close()
		}
		if !strings.Contains(err.Error(), base.ErrDuplicateNode.Error()) && !strings.Contains(err.Error(), base.ErrNotAdmitted.Error()) {
			t.Fatalf("refused with %v", err)
		}
		CheckNoneFailed(t, nodes)
	})
}

// A node that is removed during a partition hears nothing from the next leader, so it must discover its removal by
// asking.
func TestPartitionedNodeDiscoversRemoval(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		lines := map[string]*Link{}
		nodes := StartCluster(t, 4, WithCuttableLinks(lines), func(c *cluster.Config) {
			c.Shards = 1
			if c.NodeID == "n4" {
				c.Network.PeerAddress = "127.0.0.1:1"
			}
		})
		Settle(t, nodes[0])
		t.Cleanup(func() { lines["n4"].SetCut(false) })
		lines["n4"].SetCut(true)
		Until(t, "it is removed", func() bool { return nodes[0].RemoveNode(t.Context(), "n4", true) == nil })
		Settle(t, nodes[0])
		to := "n1"
		if nodes[0].Table().Shards()[0].LocalLeader() != nil {
			to = "n2"
		}
		if err := nodes[0].TransferLeader(t.Context(), 0, to); err != nil {
			t.Fatal(err)
		}
		lines["n4"].SetCut(false)
		if err := <-nodes[3].Failed(); !errors.Is(err, base.ErrRemoved) {
			t.Errorf("it ended with %v", err)
		}
	})
}

// Balancing must not refill a node before the operator has had the time to request the second move of a swap.
func TestBalancingWaitsAfterAnOperatorsMove(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 2, func(c *cluster.Config) { c.Shards, c.Voters = 2, 1 })
		Settle(t, nodes[0])
		current := func() placement.Placement { return nodes[0].Control().Directory.Load().Placement }
		from, to := current().ReplicasOf(1)[0].Server, current().ReplicasOf(2)[0].Server
		holdsData := func() bool {
			return slices.ContainsFunc(current().ReplicasOn(from), func(r placement.Replica) bool { return r.Shard != 0 })
		}
		move, err := nodes[0].MoveReplica(t.Context(), 1, from.Node, to.Node)
		NoError(t, err)
		Until(t, "the move has ended", func() bool {
			p := current()
			return p.NextMove > move.ID && !slices.ContainsFunc(p.Moves, func(m placement.Move) bool { return m.ID == move.ID })
		})
		Pause(t, 50*time.Second)
		if holdsData() || current().NextMove != move.ID+1 {
			t.Fatalf("the planner has refilled the source: %+v", current())
		}
		Until(t, "the cluster is balanced again", holdsData)
	})
}
