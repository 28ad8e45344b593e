package shard

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/transfer"
	"vertebra/consensus/transport"
	"vertebra/storage"
)

// leasingEnv is a fake environment whose only peer, "away", stores no entries but can send snapshots.
type leasingEnv struct {
	standaloneEnv
	snapshots *transfer.Source
}

func (*leasingEnv) Leases([]raft.Server) bool        { return true }
func (*leasingEnv) Leader(ShardID) string            { return "away" }
func (*leasingEnv) Loads() map[string]placement.Load { return nil }
func (*leasingEnv) Contact(string) transport.Contact { return transport.Contact{Known: true} }

func (e *leasingEnv) Stream(ctx context.Context, _ string, _ byte, head []byte) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		_ = e.snapshots.Serve(ctx, "n1", head, server) // the client reports any error
	}()
	return client, nil
}

func (e *leasingEnv) newHost() *Host {
	h := NewHost(context.Background(), HostConfig{ReadLeases: true, Scheduler: background.New(1)})
	h.SetCluster(e, e, func() bool { return true })
	return h
}

// grantAway gives the server "away" a lease.
func grantAway(t *testing.T, r *Replica) {
	g := &r.AsLeader.Grants
	g.mu.Lock()
	defer g.mu.Unlock()
	members := lease.Members{Servers: []raft.Server{{ID: "away"}}, Committed: true, AllHonour: true}
	if !g.ledger.Grant("away", g.ledger.Term(), members, time.Now()) {
		t.Fatal("the lease was not granted")
	}
}

// Until its marker is visible, a leader may lack writes that its predecessor acknowledged.
func TestNewLeaderServesNoReadBeforeItsMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openTestReplica(t, new(leasingEnv).newHost())
		check(t, r.Join([]raft.Server{{ID: "n1", Address: "n1"}, {ID: "away", Address: "away", Suffrage: raft.Nonvoter}}))
		check(t, r.Group().Leadership.AwaitLeadership(t.Context()))
		_, marker, _ := r.Tenure()
		if r.Visible.Load() >= marker {
			t.Fatal("the leader does not wait for the non-voter's lease")
		}
		if report := r.AsLeader.Grants.Report("away", 0, false); report.Verdict == StatusOK {
			t.Errorf("a follower may read at entry %d, before the marker at %d", report.Visible, marker)
		}
		check(t, r.ReadBarrier(t.Context()))
		if visible := r.Visible.Load(); visible < marker {
			t.Errorf("the leader may read at entry %d, before the marker at %d", visible, marker)
		}
	})
}

// The leader counts a snapshot as acknowledged entries, although they never passed through the holder's log.
func TestInstalledSnapshotConflictsWithEveryRead(t *testing.T) {
	source := startReplica(t)
	check(t, create(t.Context(), source.Shard, "ann", "leeds"))
	env := &leasingEnv{snapshots: transfer.NewSource(transfer.SourceConfig{
		Open: func(storage.ShardID) (*storage.Snapshot, error) { return source.State.Snapshot() },
	})}
	defer env.snapshots.Close()
	r := openTestReplica(t, env.newHost())
	written := source.Visible.Load()
	check(t, r.ReplaceState(written))
	if got := r.Lease.pending.Above(r.Visible.Load()).ForSubject("ann"); got < written {
		t.Errorf("a leased read waits for entry %d, want %d", got, written)
	}
}

func TestDecliningEndsALeaseAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openTestReplica(t, new(leasingEnv).newHost())
		r.Lease.take(time.Now(), 0)
		for _, declines := range []bool{false, true} {
			r.Host.ReadLeases.Decline(declines)
			if _, valid := r.Lease.check(); valid == declines {
				t.Errorf("the node declines: %v; it uses its lease: %v", declines, valid)
			}
		}
	})
}

// A waiter with an older applied index must not displace one that waits for a lease holder to reach a newer index. The
// latter must wake immediately, not when the lease expires.
func TestLeaseWaiterIsWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t)
		if err := create(t.Context(), r.Shard, "a", "ann"); err != nil {
			t.Fatal(err)
		}
		g, before := &r.AsLeader.Grants, r.FedIndex()
		term, marker, _ := r.Tenure()
		r.AsLeader.Matches.Note("away", term, before)
		grantAway(t, r)
		done := make(chan error, 1)
		go func() { done <- create(t.Context(), r.Shard, "b", "bob") }()
		time.Sleep(lease.LeaderDuration / 2)
		synctest.Wait()
		if r.FedIndex() == before || !g.blocked.Load() {
			t.Fatal("the write is not waiting for the lease holder")
		}
		g.advance(term, marker, before)
		if !g.blocked.Load() {
			t.Error("the holder's acknowledgement would not advance the visible index")
		}
		r.AsLeader.Matches.Note("away", term, r.FedIndex())
		r.AdvanceVisible()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
