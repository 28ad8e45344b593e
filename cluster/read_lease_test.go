package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard/lease"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// startLeasing starts three nodes that may give each other read leases, with one shard.
func startLeasing(t *testing.T, changes ...func(*cluster.Config)) []*cluster.Node {
	t.Helper()
	nodes := StartCluster(t, 3, append(changes, func(c *cluster.Config) { c.Shards, c.ReadLeases = 1, true })...)
	Until(t, "all know that there are read leases", func() bool {
		return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool {
			r := n.Table().Shards()[1].Local()
			return !r.Lease.IsAllowed()
		})
	})
	return nodes
}

// takeLease reads through a node until it holds a fresh lease.
func takeLease(t *testing.T, n *cluster.Node, subject record.Subject) {
	t.Helper()
	r := n.Table().Shards()[1].Local()
	Until(t, "the node has a read lease", func() bool {
		Get(t, n, subject, base.Freshness{})
		return r.Lease.ValidAt(time.Now().Add(lease.HolderDuration * 3 / 4))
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
			// The new cluster is still moving its leaders, which could delay the write until the lease has expired anyway.
			Pause(t, 5*time.Second)
			writer, _ := Leading(t, nodes)
			nodes = slices.DeleteFunc(nodes, func(n *cluster.Node) bool { return n == writer })
			holder, next := nodes[0], nodes[1]
			takeLease(t, holder, "ann")
			t.Cleanup(func() { lines[holder.Identity().Node].SetCut(false) })
			lines[holder.Identity().Node].SetCut(true)
			if another {
				if err := writer.Table().Shards()[1].Local().Transfer(t.Context(), next.Host().Server); err == nil {
					writer = next
				} else { // the transfer can time out
					t.Log("the same leads on:", err)
				}
			}
			responded := 0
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
				v, err := holder.View(ctx, "ann", base.Freshness{})
				cancel()
				if err != nil {
					continue
				}
				found, _, err := v.Get(PatientKey("ann"))
				v.Close()
				if err != nil {
					t.Fatal(err)
				}
				responded++
				if done && string(found.Body) != "ann|york" {
					t.Errorf("%q was read after another was acknowledged", found.Body)
				}
			}
			if responded == 0 && !another { // a transfer that fails can outlast the lease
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
				if body, _ := Get(t, n, subject, base.Freshness{}); body != name+"|leeds" {
					t.Fatalf("%d: node %d reads %q", i, k+1, body)
				}
			}
		}
		leased := 0
		for _, n := range nodes {
			if n.Table().Shards()[1].Local().Lease.Promises() != nil {
				leased++
			}
		}
		if leased != 3 {
			t.Errorf("%d of 3 nodes had a lease", leased)
		}
	})
}

// No lease is granted if any node has them disabled.
func TestLeasesNeedEveryNode(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards, c.ReadLeases = 1, c.NodeID != "n2" })
		Until(t, "all have said what they do", func() bool {
			return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool { return !HasRegistered(n) || len(n.Control().Directory.Load().Leasing) < 2 })
		})
		Update(t, nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
		for range 50 {
			for _, n := range nodes {
				Get(t, n, "ann", base.Freshness{})
			}
		}
		for _, n := range nodes {
			if n.Table().Shards()[1].Local().Lease.Promises() != nil {
				t.Errorf("%s has a lease", n.Identity().Node)
			}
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
		Get(t, nodes[2], "ann", base.Freshness{}) // ensure that the write is in its log
		CloseNode(t, nodes[2])
		again := restart(t, nodes[2], leases, nodes[:2])
		if known := again.Table().Shards()[1].Local().Lease.IndexFor(record.Subject("ann").Slot()); known < written {
			t.Errorf("entry %d was acknowledged and the node knows of %d", written, known)
		}
	})
}

// One read gives a node leases on all its replicas. They outlast a load of writes, and end a minute after the last read.
func TestLeasesFollowTheNodesReads(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards, c.ReadLeases = 4, true })
		for i := range 40 {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, nodes[0], subject, record.RequestID{}, Put(subject, "ann", "leeds"))
		}
		Settle(t, nodes[0])
		reader := nodes[2]
		leased := func() (count int) {
			for _, s := range reader.Table().Shards()[1:] {
				if s.Local().Lease.ValidAt(time.Now()) {
					count++
				}
			}
			return count
		}
		Get(t, reader, "s0", base.Freshness{})
		for range 50 {
			Pause(t, time.Second)
			Update(t, nodes[0], "s0", record.RequestID{}, Put("s0", "ann", "york"))
			if got := leased(); got != 4 {
				t.Fatalf("%d of 4 replicas have a lease", got)
			}
		}
		Pause(t, 12*time.Second)
		if got := leased(); got != 0 {
			t.Errorf("%d replicas of a node that nobody reads have a lease", got)
		}
	})
}
