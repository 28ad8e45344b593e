package shard

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/cluster/transfer"
	"vertebra/storage"
	"vertebra/storage/record"
)

// leasingEnv is a fake environment whose only peer, "away", stores no entries but can send snapshots.
type leasingEnv struct {
	standaloneEnv
	snapshots *transfer.Source
	roundTrip time.Duration
}

func (*leasingEnv) Leases([]raft.Server) bool        { return true }
func (*leasingEnv) Leader(base.ShardID) string       { return "away" }
func (*leasingEnv) Loads() map[string]placement.Load { return nil }

func (e *leasingEnv) ShortestRoundTrip(string) (time.Duration, bool) { return e.roundTrip, true }

// Call responds to a request for one promise.
func (e *leasingEnv) Call(context.Context, string, byte, []byte) ([]byte, error) {
	<-time.After(e.roundTrip)
	return rpc.EncodeResponse([]byte("[1]"), nil)
}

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
	h.SetCluster(e, e)
	return h
}

// leadAway starts the sole voter of a shard, whose non-voter is "away".
func leadAway(t *testing.T, h *Host) *Replica {
	r := openTestReplica(t, h)
	check(t, r.Join([]raft.Server{{ID: "n1", Address: "n1"}, {ID: "away", Address: "away", Suffrage: raft.Nonvoter}}))
	check(t, r.Group().Leadership.AwaitLeadership(t.Context()))
	r.Lease.held.Store(new(lease.Held))
	synctest.Wait()
	return r
}

// promiseAway makes a promise to the server "away".
func promiseAway(t *testing.T, r *Replica) {
	if floor, _ := r.Host.voter.promise(r, "away"); floor != r.Group().LastIndex() {
		t.Fatalf("the floor is %d, want the end of the log", floor)
	}
}

// The promise starts when the voter receives the request, which may be long before the response arrives.
func TestPromiseCountsFromItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leadAway(t, (&leasingEnv{roundTrip: 100 * time.Millisecond}).newHost())
		asked := time.Now()
		r.Host.requestPromises("away", []*Replica{r})
		if held := r.Lease.Promises(); len(held) != 1 || !held[0].Asked.Own.Equal(asked) {
			t.Errorf("got %+v for a request at %v", held, asked)
		}
	})
}

func TestVoterRefusals(t *testing.T) {
	for env, want := range map[*leasingEnv]string{
		{roundTrip: leasepolicy.MaxRoundTrip}:     "[3,0]",
		{roundTrip: leasepolicy.MaxRoundTrip + 1}: "[0,0]",
	} {
		synctest.Test(t, func(t *testing.T) {
			r := leadAway(t, env.newHost())
			table := NewTable(r.Host)
			table.InitRoutes(1)
			table.ShardByID(1).Attach(r)
			floors, err := table.HandlePromise("away", []byte("[1,9]"))
			check(t, err)
			if string(floors) != want {
				t.Errorf("%+v: the floors are %s, want %s", env, floors, want)
			}
			check(t, r.Group().Close(t.Context()))
			floors, err = table.HandlePromise("away", []byte("[1]"))
			check(t, err)
			if string(floors) != "[0]" {
				t.Errorf("a replica that neither leads nor has caught up returns %s", floors)
			}
		})
	}
}

func TestChangeWaitsUntilTheLastIsVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leadAway(t, new(leasingEnv).newHost())
		promiseAway(t, r)
		for _, server := range []string{"first", "second"} {
			check(t, ChangeMembers(t.Context(), r, 0, func(at uint64) error {
				if visible := r.Visible.Load(); visible < at {
					t.Errorf("the configuration at %d changes while %d is visible", at, visible)
				}
				return r.Group().Membership.AddNonvoter(t.Context(), server, server, at)
			}))
		}
		synctest.Wait()
		if r.Visible.Load() != r.Group().LastIndex() {
			t.Error("no holder could reach a floor at the end of the log")
		}
	})
}

// A replica that no longer leads must wait for its log, which its successor may already show.
func TestLeasedReadWaitsForPendingEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leadAway(t, new(leasingEnv).newHost())
		promiseAway(t, r)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if create(ctx, r.Shard, "ann", "leeds") == nil {
			t.Fatal("the write has not waited for the holder")
		}
		if ahead, valid := r.Lease.check(new(reliance)); !valid || !ahead.IsEmpty() {
			t.Error("the leader's own read waits")
		}
		check(t, r.Group().Close(t.Context()))
		if ahead, valid := r.Lease.check(new(reliance)); !valid || ahead.ForSubject("ann") != r.FedIndex() {
			t.Errorf("the lease is valid: %v; a read waits for entry %d", valid, ahead.ForSubject("ann"))
		}
	})
}

func FuzzDecodeHolders(f *testing.F) {
	f.Add([]byte("\x02n1\x02n2"), "n3")
	f.Add([]byte("\x00\x02n1"), "n3")
	f.Add([]byte("\x09n1"), "")
	f.Fuzz(func(t *testing.T, rest []byte, first string) {
		before := decodeHolders(rest)
		got := decodeHolders(append(record.AppendBytes(nil, first), rest...))
		want := lease.Holders{Unknown: true}
		if first != "" && !before.Unknown {
			want = lease.Holders{Servers: slices.Insert(before.Servers, 0, raft.ServerID(first))}
		}
		if got.Unknown != want.Unknown || !slices.Equal(got.Servers, want.Servers) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// Until its marker is visible, a leader may lack writes that its predecessor acknowledged.
func TestNewLeaderServesNoReadBeforeItsMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := new(leasingEnv).newHost()
		h.voter.start()
		r := leadAway(t, h)
		_, marker, _ := r.Tenure()
		if r.Visible.Load() >= marker {
			t.Fatal("the leader does not wait for the promises of its previous process")
		}
		if report := ReportVisible(r, "away", 0); report.Verdict == rpc.StatusOK {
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
		r := leadAway(t, new(leasingEnv).newHost())
		for _, declines := range []bool{false, true} {
			r.Host.ReadLeases.Decline(declines)
			if _, valid := r.Lease.check(new(reliance)); valid == declines {
				t.Errorf("the node declines: %v; it uses its lease: %v", declines, valid)
			}
		}
	})
}

// A waiter with an older applied index must not displace one that waits for a lease holder to reach a newer index. The
// latter must wake immediately, not when the lease expires.
func TestLeaseWaiterIsWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leadAway(t, new(leasingEnv).newHost())
		if err := create(t.Context(), r.Shard, "a", "ann"); err != nil {
			t.Fatal(err)
		}
		g, before := &r.AsLeader.Gate, r.FedIndex()
		term, marker, _ := r.Tenure()
		r.AsLeader.Matches.Note("away", term, before)
		promiseAway(t, r)
		done := make(chan error, 1)
		go func() { done <- create(t.Context(), r.Shard, "b", "bob") }()
		time.Sleep(lease.VoterDuration / 2)
		synctest.Wait()
		if r.FedIndex() == before || !g.waiting.Load() {
			t.Fatal("the write is not waiting for the lease holder")
		}
		g.advance(term, marker, before)
		if !g.waiting.Load() {
			t.Error("the holder's acknowledgement would not advance the visible index")
		}
		r.AsLeader.Matches.Note("away", term, r.FedIndex())
		r.AdvanceVisible()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
