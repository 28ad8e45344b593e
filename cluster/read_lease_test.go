package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// startLeasing starts three nodes that may give each other read leases, with one shard.
func startLeasing(t *testing.T, changes ...func(*cluster.Config)) []*cluster.Node {
	t.Helper()
	nodes := StartCluster(t, 3, append(changes, func(c *cluster.Config) { c.Shards, c.ReadLeases = 1, true })...)
	Until(t, "all know that there are read leases", func() bool {
		return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool {
			r := n.Shards()[1].Local.Load()
			return !r.MayBeLeased(r.Group().Membership.Members())
		})
	})
	return nodes
}

// takeLease reads through a node until it holds a fresh lease.
func takeLease(t *testing.T, n *cluster.Node, subject record.Subject) {
	t.Helper()
	r := n.Shards()[1].Local.Load()
	Until(t, "the node has a read lease", func() bool {
		for range 100 {
			Get(t, n, subject, cluster.Freshness{})
			if held := r.Lease.Held.Load(); held.ValidAt(time.Now()) && time.Since(held.Since) < shard.HolderLeaseDuration/4 {
				return true
			}
		}
		return false
	})
}

// A partitioned node serves reads until its lease expires. No write becomes visible before then, whether or not the
// leader changes.
func TestWritesWaitForLeaseExpiry(t *testing.T) {
	t.Parallel()
	for name, another := range map[string]bool{"the same leader": false, "another leader": true} {
		RunSimulated(t, name, func(t *testing.T) {
			lines := map[string]*Link{}
			nodes := startLeasing(t, WithCuttableLinks(lines))
			Update(t, nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
			Settle(t, nodes[0])
			writer, _ := leading(t, nodes)
			nodes = slices.DeleteFunc(nodes, func(n *cluster.Node) bool { return n == writer })
			holder, next := nodes[0], nodes[1]
			takeLease(t, holder, "ann")
			t.Cleanup(func() { lines[holder.Identity().Node].SetCut(false) })
			lines[holder.Identity().Node].SetCut(true)
			if another {
				if err := writer.Shards()[1].Local.Load().Transfer(t.Context(), next.Server); err == nil {
					writer = next
				} else { // the transfer can time out
					t.Log("the same leads on:", err)
				}
			}
			answered := 0
			written := make(chan struct{})
			go func() {
				defer close(written)
				for t.Context().Err() == nil {
					if _, err := writer.Update(t.Context(), "ann", record.RequestID{}, Put("ann", "ann", "york")); err == nil {
						return
					}
					Pause(t, time.Millisecond)
				}
			}()
			for done := false; !done; {
				select {
				case <-written:
					done = true // read once more, after the write is acknowledged
				default:
				}
				Pause(t, time.Millisecond) // a read by a lease takes no simulated time
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
				v, err := holder.View(ctx, "ann", cluster.Freshness{})
				cancel()
				if err != nil {
					continue
				}
				found, _, err := v.Get(PatientKey("ann"))
				v.Close()
				if err != nil {
					t.Fatal(err)
				}
				if answered++; done && string(found.Body) != "ann|york" {
					t.Errorf("%q was read after another was acknowledged", found.Body)
				}
			}
			if answered == 0 && !another { // a transfer that fails can outlast the lease
				t.Error("the lease ended before any read used it, so the test shows nothing")
			}
		})
	}
}

// A leased read sees every write acknowledged through another node.
func TestALeasedReadSeesWhatWasAcknowledged(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := startLeasing(t)
		for i := range testenv.Size(60, 240) {
			subject := record.Subject([]string{"ann", "bob", "cas"}[i%3])
			name := fmt.Sprint("x", i)
			Update(t, nodes[i%3], subject, record.RequestID{}, Put(subject, name, "leeds"))
			for k, n := range nodes {
				if i%2 == 0 { // only the first operation waits, so alternate the order
					if of, _ := Find(t, n, FieldName, name, 5); len(of) != 1 {
						t.Fatalf("%d: node %d finds %v", i, k+1, of)
					}
				}
				if body, _ := Get(t, n, subject, cluster.Freshness{}); body != name+"|leeds" {
					t.Fatalf("%d: node %d reads %q", i, k+1, body)
				}
			}
		}
		leased := 0
		for _, n := range nodes {
			if n.Shards()[1].Local.Load().Lease.Held.Load() != nil {
				leased++
			}
		}
		if leased != 3 {
			t.Errorf("%d of 3 nodes had a lease", leased)
		}
	})
}

// The holder times a lease from when it sent the request, which is before the leader starts timing it.
func TestLeaseStartsAtRequest(t *testing.T) {
	t.Parallel()
	nodes := startLeasing(t)
	Update(t, nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
	Settle(t, nodes[0])
	Until(t, "a leader has been asked", func() bool {
		leader, _ := leading(t, nodes)
		asks := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != leader })]
		takeLease(t, asks, "ann")
		return askStuck(t, asks, leader)
	})
}

// askStuck requests a lease from a leader whose response is delayed, and checks the expiry. It returns false if the
// leader has changed.
func askStuck(t *testing.T, asks, leader *cluster.Node) bool {
	r, grants := asks.Shards()[1].Local.Load(), &leader.Shards()[1].Local.Load().AsLeader.Grants
	for _, s := range asks.Shards() { // another request could be mistaken for the lease request
		held := s.Local.Load()
		Until(t, "nobody else asks", func() bool { return held.AsFollower.Pulling.CompareAndSwap(false, true) })
		defer held.AsFollower.Pulling.Store(false)
	}
	Get(t, asks, "ann", cluster.Freshness{})
	grants.Mu.Lock()
	Until(t, "nothing is being asked", func() bool {
		asks.Rounds.Mu.Lock()
		defer asks.Rounds.Mu.Unlock()
		return asks.Rounds.To[leader.Server] == nil
	})
	answer := make(chan error, 1)
	go func() { answer <- r.Refresh(t.Context()) }()
	Until(t, "it has been asked", func() bool {
		asks.Rounds.Mu.Lock()
		defer asks.Rounds.Mu.Unlock()
		at := asks.Rounds.To[leader.Server]
		return len(answer) > 0 || at != nil && at.InFlight > 0 && !at.Gathering
	})
	asked, early := time.Now(), len(answer) > 0
	grants.Mu.Unlock()
	if err := <-answer; err != nil || early {
		return false
	}
	if held := r.Lease.Held.Load(); held.Since.After(asked) {
		t.Errorf("the lease counts from %v after the question", held.Since.Sub(asked))
	}
	return true
}

// No lease is granted if any node has them disabled. That node still honours leases while others may hold them.
func TestLeasesNeedEveryNode(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards, c.ReadLeases = 1, c.NodeID != "n2" })
		Until(t, "all have said what they do", func() bool {
			return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool { return !HasRegistered(n) || len(n.Directory.Load().Leasing) < 2 })
		})
		Update(t, nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
		for range 50 {
			for _, n := range nodes {
				Get(t, n, "ann", cluster.Freshness{})
			}
		}
		for _, n := range nodes {
			if n.Shards()[1].Local.Load().Lease.Held.Load() != nil {
				t.Errorf("%s has a lease", n.Identity().Node)
			}
			if !n.EarlierLeases() {
				t.Errorf("%s does not reckon with leases", n.Identity().Node)
			}
		}
	})
}

// A waiter with an older applied index must not displace one that waits for a lease holder to reach a newer index. The
// latter must wake immediately, not when the lease expires.
func TestLeaseWaiterIsWoken(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		Update(t, n, "s", record.RequestID{}, Put("s", "ann", "leeds"))
		r := n.ShardOf("s").Local.Load()
		g, before := &r.AsLeader.Grants, r.Feed.Fed.Load()
		term, marker, _ := r.Tenure()
		r.AsLeader.Matches.Note("away", term, before)
		give := func(given map[raft.ServerID]*shard.LeaseGrant) {
			g.Mu.Lock()
			defer g.Mu.Unlock()
			g.Given = given
		}
		give(map[raft.ServerID]*shard.LeaseGrant{"away": {Until: time.Now().Add(time.Hour)}})
		done := make(chan error, 1)
		go func() {
			_, err := n.Update(t.Context(), "s", record.RequestID{}, Put("s", "ann", "york"))
			done <- err
		}()
		Until(t, "it waits", func() bool { return r.Feed.Fed.Load() > before && g.Blocked.Load() })
		r.AdvanceAsLeader(term, marker, before)
		if !g.Blocked.Load() {
			t.Error("nobody looks when the holder has it")
		}
		give(nil)
		r.AdvanceVisible()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// After a restart, leased reads must account for entries already in the log, which may become visible elsewhere at any
// time.
func TestARestartedNodeKnowsItsLog(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		leases := func(c *cluster.Config) { c.Shards, c.ReadLeases = 1, true }
		nodes := StartCluster(t, 3, leases)
		Update(t, nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
		Settle(t, nodes[0])
		written := Update(t, nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "york")).Position.Of(1).Index
		Get(t, nodes[2], "ann", cluster.Freshness{}) // ensure that the write is in its log
		CloseNode(t, nodes[2])
		again := restart(t, nodes[2], leases, nodes[:2])
		if known := again.Shards()[1].Local.Load().Lease.Touched.Newest(record.Subject("ann").Slot()); known < written {
			t.Errorf("entry %d was acknowledged and the node knows of %d", written, known)
		}
	})
}

// With AutoLeases, leases start when a second data centre joins. A follower takes one when it serves reads, but not
// under a write-only load.
func TestLeasesBeginByThemselves(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		auto := func(c *cluster.Config) { c.Shards, c.ReadLeases, c.AutoLeases = 1, false, true }
		nodes := StartCluster(t, 3, auto, func(c *cluster.Config) { c.DataCentre = "leeds" })
		Until(t, "all have registered", func() bool {
			return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool { return !HasRegistered(n) })
		})
		for _, n := range nodes {
			if n.EarlierLeases() || len(n.Directory.Load().Leasing) > 0 {
				t.Errorf("%s reckons with leases in one data centre", n.Identity().Node)
			}
		}
		StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", auto))
		Until(t, "all know that there are read leases", func() bool {
			return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool {
				r := n.Shards()[1].Local.Load()
				return !r.MayBeLeased(r.Group().Membership.Members())
			})
		})
		leader, _ := leading(t, nodes)
		reader := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != leader })]
		Update(t, leader, "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
		takeLease(t, reader, "ann")
		written := 0
		Until(t, "the lease has ended, although the follower is still read", func() bool {
			for range 3 {
				written++
				Update(t, leader, "ann", record.RequestID{}, Put("ann", fmt.Sprint(written), "york"))
			}
			if body, _ := Get(t, reader, "ann", cluster.Freshness{}); body != fmt.Sprint(written, "|york") {
				t.Fatalf("%q was read after write %d", body, written)
			}
			return leader.Shards()[1].Local.Load().AsLeader.Grants.Count(time.Now()) == 0
		})
	})
}
