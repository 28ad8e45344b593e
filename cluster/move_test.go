package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// atRest reports whether the cluster is healthy and has no moves in progress.
func atRest(t testing.TB, n *Node) bool {
	t.Helper()
	status, err := n.Status(t.Context())
	e := n.Directory.Load()
	unheard := slices.ContainsFunc(e.Nodes, func(of placement.Node) bool { return of.State == placement.Active && e.NodeVersions[of.ID] == 0 })
	// A new cluster is healthy before its placement is stored and its nodes have registered their versions.
	return err == nil && status.Healthy && len(status.Moves) == 0 && e.Stored && !unheard
}

func settle(t testing.TB, n *Node) {
	t.Helper()
	defer func() {
		if t.Failed() {
			status, err := n.Status(context.Background())
			t.Logf("%v\n%s", err, status.Text())
		}
	}()
	until(t, "the cluster is at rest", func() bool { return atRest(t, n) })
}

// follow starts a node that joins a cluster.
func follow(t testing.TB, at *Node, config Config) *Node {
	t.Helper()
	config.Network.Join = []string{at.Connections.Gossip.Address()}
	n, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // some tests close it before
	ready(t, n)
	return n
}

// join is like follow, but also activates the node.
func join(t testing.TB, at *Node, config Config) *Node {
	t.Helper()
	n := follow(t, at, config)
	if err := at.AddNode(t.Context(), config.NodeID); err != nil {
		t.Fatal(err)
	}
	return n
}

// holds lists the data shards that a node holds.
func holds(n *Node) (ids []ShardID) {
	for _, s := range n.Shards()[1:] {
		if s.Local.Load() != nil {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// compactOften makes new replicas receive a snapshot instead of the whole log.
func compactOften(c *Config) {
	c.limits = consensus.Limits{SnapshotEntries: 20, TrailingEntries: 5}
	c.Shards, c.Voters = 4, 3
}

// checkAllPatients checks that every node reads and finds all people.
func checkAllPatients(t testing.TB, nodes []*Node, people int) {
	t.Helper()
	for _, n := range nodes {
		for i := range people {
			subject := record.Subject(fmt.Sprint("s", i))
			if body, _ := get(t, n, subject, Freshness{}); body != fmt.Sprintf("name%d|leeds", i) {
				t.Fatalf("%s reads %q of %v", n.identity.Node, body, i)
			}
		}
		if of, _ := find(t, n, fieldTown, "leeds", people); len(of) != people {
			t.Fatalf("%s finds %d of %d by town", n.identity.Node, len(of), people)
		}
		if of, _ := find(t, n, fieldName, "name7", people); len(of) != 1 {
			t.Fatalf("%s finds %v by name", n.identity.Node, of)
		}
	}
}

func populate(t testing.TB, n *Node, people int) {
	t.Helper()
	for i := range people {
		decide(t, n, record.Subject(fmt.Sprint("s", i)), record.RequestID{}, put(record.Subject(fmt.Sprint("s", i)), fmt.Sprint("name", i), "leeds"))
	}
}

// A new replica receives a snapshot even if the log has never been compacted.
func TestANewReplicaGetsTheState(t *testing.T) {
	simulate(t, func(t *testing.T) {
		rarely := func(c *Config) {
			c.limits = consensus.Limits{SnapshotEntries: 1 << 20, TrailingEntries: 5}
			c.Shards, c.Voters = 1, 2
		}
		nodes := startCluster(t, 2, rarely)
		populate(t, nodes[0], 60)
		n := join(t, nodes[0], networkConfig(t, t.TempDir(), "n3", rarely))
		if err := nodes[0].DrainNode(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		until(t, "the new node has the shard", func() bool {
			r := n.Shards()[1].Local.Load()
			return r != nil && r.AsFollower.Current.Load()
		})
		if first, _, err := n.Store.Log(1).Bounds(); err != nil || first == 1 {
			t.Errorf("its log begins at %d: %v", first, err)
		}
	})
}

// A cluster grows from three nodes to five and removes one. Reads and searches work on every node throughout, no
// surplus replica remains, and the replicas are equal.
func TestAClusterGrowsAndANodeLeaves(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, compactOften)
		const people = 120
		populate(t, nodes[0], people)
		dir := t.TempDir()
		for _, id := range []string{"n4", "n5"} {
			nodes = append(nodes, join(t, nodes[0], networkConfig(t, dir, id, compactOften)))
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
					thinkTime(t, testenv.Size(20*time.Millisecond, 5*time.Millisecond))
					subject := record.Subject(fmt.Sprint("s", (7*k+i)%people))
					v, err := n.View(context.Background(), subject, Freshness{})
					if err != nil {
						t.Errorf("a read during the moves: %v", err)
						return
					}
					if _, found, err := v.Get(person(subject)); !found || err != nil {
						t.Errorf("a read during the moves: found %v, %v", found, err)
					}
					v.Close()
				}
			})
		}
		settle(t, nodes[0])
		until(t, "the new nodes hold shards and no node holds all", func() bool {
			return len(holds(nodes[3])) > 0 && len(holds(nodes[4])) > 0 && len(holds(nodes[0])) < 4
		})
		close(stop)
		reading.Wait()
		checkAllPatients(t, nodes, people)
		compareAll(t, nodes[4])

		if err := nodes[3].DrainNode(t.Context(), "n1"); err != nil {
			t.Fatal(err)
		}
		if err := nodes[3].RemoveNode(t.Context(), "n1", false); err == nil {
			t.Fatal("a node was removed that holds replicas")
		}
		until(t, "the drained node holds nothing", func() bool { return len(holds(nodes[0])) == 0 && atRest(t, nodes[3]) })
		until(t, "it can be removed", func() bool { return nodes[3].RemoveNode(t.Context(), "n1", false) == nil })
		if err := nodes[0].Close(); err != nil {
			t.Fatal(err)
		}
		settle(t, nodes[3])
		checkAllPatients(t, nodes[1:], people)
		populate(t, nodes[4], people)
		compareAll(t, nodes[1])
	})
}

// compareAll checks that every shard has at least three replicas, and that they are identical. It repeats a comparison
// that is incomplete because a shard has no leader or gossip reports a node as down, but never one that finds a difference.
func compareAll(t testing.TB, n *Node) {
	t.Helper()
	until(t, "every replica is heard of", func() bool { // a node not yet seen in gossip would be skipped
		for _, s := range n.Shards() {
			if slices.ContainsFunc(n.Places.Replicas(s.ID), func(r placement.Replica) bool { return !n.Peers.Alive(r.Server) }) {
				return false
			}
		}
		return true
	})
	shards := map[placement.ShardID]control.Comparison{} // the last report of each
	retryUntilLeader(t, func() (incomplete error) {
		clear(shards)
		err := n.CompareReplicas(t.Context(), func(c control.Comparison) {
			if len(c.Differ) > 0 {
				t.Errorf("shard %d at %d: %v", c.Shard, c.At, c.Differ)
			}
			if errors.Is(c.Err, ErrUnavailable) && c.At == 0 || errors.Is(c.Err, control.ErrUnreachable) {
				incomplete = ErrUnavailable
			}
			shards[c.Shard] = c
		})
		return cmp.Or(err, incomplete)
	})
	for _, c := range shards {
		if c.Err != nil || len(c.Replicas) < 3 {
			t.Errorf("shard %d at %d: %v, replicas %v", c.Shard, c.At, c.Err, c.Replicas)
		}
	}
	if len(shards) != len(n.Shards()) {
		t.Errorf("compared %v", shards)
	}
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
	simulate(t, func(t *testing.T) {
		var closed atomic.Pointer[shard.Replica]
		var opens func()
		nodes := startCluster(t, 3, func(c *Config) {
			c.Clock = openingClock{open: func() { opens() }}
		})
		var held *atomic.Pointer[shard.Replica]
		opens = func() {
			if r := closed.Swap(nil); r != nil {
				held.Store(r)
			}
		}
		populate(t, nodes[0], 10)
		settle(t, nodes[0])
		follows := slices.IndexFunc(nodes, func(n *Node) bool { return n.Shards()[1].LocalLeader() == nil }) // without a leader nothing is compared
		held = &nodes[follows].Shards()[1].Local
		closed.Store(held.Swap(nil))
		compareAll(t, nodes[0])
		if closed.Load() != nil {
			t.Error("the comparison did not wait")
		}
	})
}

// A node that left without being activated does not prevent a comparison.
func TestInactiveNodeIsNotCompared(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		joins := follow(t, n, networkConfig(t, t.TempDir(), "n2"))
		until(t, "it follows the control group", func() bool { return len(n.Directory.Load().Placement.ReplicasOf(0)) == 2 })
		if err := joins.Close(); err != nil {
			t.Fatal(err)
		}
		until(t, "it is missed", func() bool { return !n.Peers.Alive(placement.Server(joins.identity)) })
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
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		n, leaves := nodes[0], placement.Server(nodes[2].identity)
		if err := nodes[2].Close(); err != nil {
			t.Fatal(err)
		}
		until(t, "it is missed", func() bool { return !n.Peers.Alive(leaves) })
		for _, s := range n.Shards() {
			until(t, "others lead", func() bool { _, err := s.VisibleNow(t.Context()); return err == nil })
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
		if err != nil || len(named) != len(n.Shards()) || slices.Contains(slices.Collect(maps.Values(named)), false) {
			t.Errorf("named for %v: %v", named, err)
		}
	})
}

// A node restarted with an empty disk and its old flags and address becomes a new raft server and receives all data
// again.
func TestAnEmptiedNodeComesBack(t *testing.T) {
	simulate(t, func(t *testing.T) {
		quick := func(c *Config) { compactOften(c); c.Grace = time.Millisecond }
		nodes := startCluster(t, 3, quick)
		const people = 80
		populate(t, nodes[0], people)
		gone := nodes[2]
		if err := gone.Close(); err != nil {
			t.Fatal(err)
		}
		config := networkConfig(t, t.TempDir(), "n3", quick, at(t, gone.config.Network.PeerAddress)) // a new, empty directory
		config.Network.Expect = 3
		back := follow(t, nodes[0], config)
		if back.identity.Incarnation == gone.identity.Incarnation {
			t.Fatal("the same server")
		}
		settle(t, nodes[0])
		until(t, "it holds all shards", func() bool { return len(holds(back)) == 4 })
		until(t, "it is searched", func() bool { here, away := back.Searchers(); return len(here) == 4 && len(away) == 0 })
		checkAllPatients(t, []*Node{back}, people)
		compareAll(t, back)
	})
}

// A bootstrap node that crashed before recording the bootstrap still opens its assigned replicas, even if the others
// have restarted since.
func TestCrashDuringBootstrap(t *testing.T) {
	simulate(t, func(t *testing.T) {
		one := func(c *Config) { c.Shards = 1 }
		early := networkConfig(t, t.TempDir(), "n3", one)
		early.Network.Expect = 3
		ctx, cancel := context.WithCancel(t.Context())
		early.Network.OnGossip = func(string) { cancel() }
		if n, err := Start(ctx, early); err == nil {
			closeNode(t, n)
			t.Fatal("formed alone")
		}
		forgot := filepath.Join(t.TempDir(), "n3") // holds only the node's identity
		if err := os.CopyFS(forgot, os.DirFS(early.Dir)); err != nil {
			t.Fatal(err)
		}
		nodes := startCluster(t, 3, one, func(c *Config) {
			if c.NodeID == "n3" {
				c.Dir = early.Dir
			}
		})
		settle(t, nodes[0])
		closeNode(t, nodes[2])
		for i := range 2 {
			closeNode(t, nodes[i])
			nodes[i] = restart(t, nodes[i], one, []*Node{nodes[1-i]})
		}
		ready(t, nodes[0])
		nodes[2].config.Dir = forgot
		back := restart(t, nodes[2], one, nodes)
		if back.identity != nodes[2].identity {
			t.Fatal("not the same server")
		}
		until(t, "it has the shard", func() bool { r := back.Shards()[1].Local.Load(); return r != nil && r.AsFollower.Current.Load() })
		settle(t, nodes[0])
	})
}

// A node that was removed while it was down fails when it restarts.
func TestARemovedNodeComesBack(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 4, func(c *Config) { c.Shards = 1 })
		settle(t, nodes[0])
		closeNode(t, nodes[3])
		until(t, "it is removed", func() bool { return nodes[0].RemoveNode(t.Context(), "n4", true) == nil })
		settle(t, nodes[0])
		// Replace the leader, which would otherwise keep contacting the removed node for a minute.
		for i, n := range nodes[:3] {
			if n.Shards()[0].Local.Load().Established() {
				closeNode(t, n)
				nodes[i] = restart(t, n, func(c *Config) { c.Shards = 1 }, []*Node{nodes[(i+1)%3]})
				break
			}
		}
		back := restart(t, nodes[3], func(c *Config) { c.Shards = 1 }, nodes)
		if err := <-back.Failed(); !errors.Is(err, control.ErrRemoved) {
			t.Errorf("it ended with %v", err)
		}
	})
}

// A node cannot run from a copy of a running node's data directory.
func TestACopiedFolderIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		config := networkConfig(t, t.TempDir(), "n3")
		config.Network.Join = []string{nodes[0].Connections.Gossip.Address()}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		n, err := Start(ctx, config)
		if err == nil {
			err = <-n.Failed()
			_ = n.Close()
		}
		if !strings.Contains(err.Error(), control.ErrDuplicateNode.Error()) && !strings.Contains(err.Error(), control.ErrNotAdmitted.Error()) {
			t.Fatalf("refused with %v", err)
		}
		everyoneAlive(t, nodes)
	})
}

func everyoneAlive(t testing.TB, nodes []*Node) {
	t.Helper()
	for _, n := range nodes {
		select {
		case err := <-n.Failed():
			t.Errorf("%s failed: %v", n.identity.Node, err)
		default:
		}
	}
}

// A node that is removed during a partition hears nothing from the next leader, so it must discover its removal by
// asking.
func TestPartitionedNodeDiscoversRemoval(t *testing.T) {
	simulate(t, func(t *testing.T) {
		lines := map[string]*cutLine{}
		nodes := startCluster(t, 4, withCuttableLinks(lines), func(c *Config) {
			if c.Shards = 1; c.NodeID == "n4" {
				c.Network.PeerAddress = "127.0.0.1:1"
			}
		})
		settle(t, nodes[0])
		t.Cleanup(func() { lines["n4"].set(false) })
		lines["n4"].set(true)
		until(t, "it is removed", func() bool { return nodes[0].RemoveNode(t.Context(), "n4", true) == nil })
		settle(t, nodes[0])
		to := "n1"
		if nodes[0].Shards()[0].LocalLeader() != nil {
			to = "n2"
		}
		if err := nodes[0].TransferLeader(t.Context(), 0, to); err != nil {
			t.Fatal(err)
		}
		lines["n4"].set(false)
		if err := <-nodes[3].Failed(); !errors.Is(err, control.ErrRemoved) {
			t.Errorf("it ended with %v", err)
		}
	})
}
