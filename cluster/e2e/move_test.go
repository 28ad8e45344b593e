package e2e

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// A new replica receives a snapshot even if the log has never been compacted.
func TestANewReplicaGetsTheState(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		rarely := func(c *cluster.Config) {
			c.RaftLimits = consensus.Limits{SnapshotEntries: 1 << 20, TrailingEntries: 5}
			c.Shards, c.Voters = 1, 2
		}
		nodes := StartCluster(t, 2, rarely)
		Populate(t, nodes[0], 60)
		n := Join(t, nodes[0], NetworkConfig(t, t.TempDir(), "n3", rarely))
		if err := nodes[0].DrainNode(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		Until(t, "the new node has the shard", func() bool {
			r := n.Table().Shards()[1].Local()
			return r != nil && r.IsCurrent()
		})
		if first, _, err := n.Host().Store.Log(1).Bounds(); err != nil || first == 1 {
			t.Errorf("its log begins at %d: %v", first, err)
		}
	})
}

// A cluster grows from three nodes to five and removes one. Reads and searches work on every node throughout, no
// surplus replica remains, and the replicas are equal.
func TestAClusterGrowsAndANodeLeaves(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, CompactOften)
		const people = 120
		Populate(t, nodes[0], people)
		dir := t.TempDir()
		for _, id := range []string{"n4", "n5"} {
			nodes = append(nodes, Join(t, nodes[0], NetworkConfig(t, dir, id, CompactOften)))
		}
		stop := make(chan struct{})
		var reading sync.WaitGroup
		for k, n := range nodes[:3] {
			reading.Go(func() {
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					ThinkTime(t, testenv.Size(20*time.Millisecond, 5*time.Millisecond))
					subject := record.Subject(fmt.Sprint("s", (7*k+i)%people))
					v, err := n.View(context.Background(), subject, base.Freshness{})
					if err != nil {
						t.Errorf("a read during the moves: %v", err)
						return
					}
					if _, found, err := v.Get(PatientKey(subject)); !found || err != nil {
						t.Errorf("a read during the moves: found %v, %v", found, err)
					}
					v.Close()
				}
			})
		}
		Settle(t, nodes[0])
		Until(t, "the new nodes hold shards and no node holds all", func() bool {
			return len(LocalShards(nodes[3])) > 0 && len(LocalShards(nodes[4])) > 0 && len(LocalShards(nodes[0])) < 4
		})
		close(stop)
		reading.Wait()
		CheckAllPatients(t, nodes, people)
		CompareAll(t, nodes[4])

		if err := nodes[3].DrainNode(t.Context(), "n1"); err != nil {
			t.Fatal(err)
		}
		if err := nodes[3].RemoveNode(t.Context(), "n1", false); err == nil {
			t.Fatal("a node was removed that holds replicas")
		}
		Until(t, "the drained node holds nothing", func() bool { return len(LocalShards(nodes[0])) == 0 && IsSettled(t, nodes[3]) })
		Until(t, "it can be removed", func() bool { return nodes[3].RemoveNode(t.Context(), "n1", false) == nil })
		if err := nodes[0].Close(); err != nil {
			t.Fatal(err)
		}
		Settle(t, nodes[3])
		CheckAllPatients(t, nodes[1:], people)
		Populate(t, nodes[4], people)
		CompareAll(t, nodes[1])
	})
}

// openingClock calls open when a comparison waits for a replica that is not open yet.
type openingClock struct {
	shard.SystemClock
	open func()
}

func (c openingClock) After(d time.Duration) <-chan time.Time {
	if d == 300*time.Millisecond { // only the comparison uses this interval
		c.open()
	}
	return c.SystemClock.After(d)
}

// Comparing replicas waits for one that its node is still opening.
func TestAReplicaThatOpensIsWaitedFor(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var closed atomic.Pointer[shard.Replica]
		var opens func()
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			c.Clock = openingClock{open: func() { opens() }}
		})
		var held *shard.Shard
		opens = func() {
			if r := closed.Swap(nil); r != nil {
				held.Attach(r)
			}
		}
		Populate(t, nodes[0], 10)
		Settle(t, nodes[0])
		follows := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Table().Shards()[1].LocalLeader() == nil }) // without a leader nothing is compared
		held = nodes[follows].Table().Shards()[1]
		closed.Store(held.Detach())
		CompareAll(t, nodes[0])
		if closed.Load() != nil {
			t.Error("the comparison did not wait")
		}
	})
}

// A node that left without being activated does not prevent a comparison.
func TestInactiveNodeIsNotCompared(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartCluster(t, 1)[0]
		joins := StartJoining(t, n, NetworkConfig(t, t.TempDir(), "n2"))
		Until(t, "it follows the control group", func() bool { return len(n.Control().Directory.Load().Placement.ReplicasOf(0)) == 2 })
		if err := joins.Close(); err != nil {
			t.Fatal(err)
		}
		Until(t, "it is missed", func() bool { return !n.Host().Peers.Alive(placement.Server(joins.Identity())) })
		if err := n.CompareReplicas(t.Context(), func(c control.Comparison) {
			if c.Err != nil || len(c.Replicas) != 1 {
				t.Errorf("shard %d: %v, replicas %v", c.Shard, c.Err, c.Replicas)
			}
		}); err != nil {
			t.Error(err)
		}
	})
}

// A comparison reports an unresponsive replica and compares the others without waiting for it.
func TestASilentReplicaIsNotWaitedFor(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		n, leaves := nodes[0], placement.Server(nodes[2].Identity())
		if err := nodes[2].Close(); err != nil {
			t.Fatal(err)
		}
		Until(t, "it is missed", func() bool { return !n.Host().Peers.Alive(leaves) })
		for _, s := range n.Table().Shards() {
			Until(t, "others lead", func() bool { _, err := s.VisibleNow(t.Context()); return err == nil })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		named := map[placement.ShardID]bool{}
		err := n.CompareReplicas(ctx, func(c control.Comparison) {
			named[c.Shard] = c.Err != nil && strings.HasPrefix(c.Err.Error(), "n3 (unreachable)")
			if len(c.Replicas) != 2 || len(c.Differ) > 0 {
				t.Errorf("shard %d: %+v", c.Shard, c)
			}
		})
		if err != nil || len(named) != len(n.Table().Shards()) || slices.Contains(slices.Collect(maps.Values(named)), false) {
			t.Errorf("named for %v: %v", named, err)
		}
	})
}

// A node restarted with an empty disk and its old flags and address becomes a new raft server and receives all data
// again.
func TestAnEmptiedNodeComesBack(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		quick := func(c *cluster.Config) { CompactOften(c); c.Grace = time.Millisecond }
		nodes := StartCluster(t, 3, quick)
		const people = 80
		Populate(t, nodes[0], people)
		gone := nodes[2]
		if err := gone.Close(); err != nil {
			t.Fatal(err)
		}
		config := NetworkConfig(t, t.TempDir(), "n3", quick, ListenAt(t, gone.Config().Network.PeerAddress)) // a new, empty directory
		config.Network.Expect = 3
		back := StartJoining(t, nodes[0], config)
		if back.Identity().Incarnation == gone.Identity().Incarnation {
			t.Fatal("the same server")
		}
		Settle(t, nodes[0])
		Until(t, "it holds all shards", func() bool { return len(LocalShards(back)) == 4 })
		Until(t, "it is searched", func() bool { here, away := back.Table().Searchers(); return len(here) == 4 && len(away) == 0 })
		CheckAllPatients(t, []*cluster.Node{back}, people)
		CompareAll(t, back)
	})
}
