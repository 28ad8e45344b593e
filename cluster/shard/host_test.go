package shard

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/consensus/transport"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// standaloneEnv is a fake environment with no peers and no jobs.
type standaloneEnv struct {
	Peers
	ClusterMap
}

func (*standaloneEnv) Version() int                         { return versions.Newest }
func (*standaloneEnv) Replicas(ShardID) []placement.Replica { return nil }
func (*standaloneEnv) Leader(ShardID) string                { return "" }
func (*standaloneEnv) Others() []string                     { return nil }

func (*standaloneEnv) Group(ShardID) (*transport.Group, error)          { return nil, nil }
func (*standaloneEnv) Begin()                                           {}
func (*standaloneEnv) Wake()                                            {}
func (*standaloneEnv) OnApplied([]storage.Entry, [][]record.Result)     {}
func (*standaloneEnv) OnVisible(uint64)                                 {}
func (*standaloneEnv) HasPostings(context.Context) bool                 { return true }
func (*standaloneEnv) HasAllTerms(context.Context) bool                 { return true }
func (*standaloneEnv) BackfilledAt(*storage.View, string) (bool, error) { return true, nil }
func (*standaloneEnv) IsReindexed(context.Context) bool                 { return true }

// startReplica runs the only replica of a shard, without a node, until the test ends.
func startReplica(t *testing.T) *Replica {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	env, h := &standaloneEnv{}, NewHost(context.Background(), HostConfig{})
	h.Server, h.Peers, h.Places, h.EarlierLeases = "n1", env, env, func() bool { return false }
	var err error
	h.Store, err = storage.Open("alone", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	check(err)
	h.Index, err = index.Open(index.Options{Dir: t.TempDir()})
	check(err)
	s := &Shard{ID: 1, Slots: SlotsOf(1, 1), Host: h, Queue: newSubjectQueue(8, 8)}
	r, err := s.OpenReplica(func(*Replica) Jobs { return env }, nil)
	check(err)
	check(r.Join([]raft.Server{{ID: "n1", Address: "n1"}}))
	s.Attach(r)
	t.Cleanup(func() {
		h.Background.End()
		check(r.Close())
		h.Background.Wait()
		check(errors.Join(h.Index.Close(), h.Store.Close()))
	})
	return r
}

// create writes a subject's first record.
func create(ctx context.Context, s *Shard, subject record.Subject, body string) error {
	key := record.Key{Subject: subject, Table: record.Demographics}
	_, err := s.Update(ctx, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{
			Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1, Body: []byte(body)}},
		}, nil
	})
	return err
}

func TestShardRunsWithoutNode(t *testing.T) {
	s := startReplica(t).Shard
	if err := create(t.Context(), s, "s", "ann"); err != nil {
		t.Fatal(err)
	}
	view, err := s.View(t.Context(), "s", Freshness{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	found, _, err := view.Get(record.Key{Subject: "s", Table: record.Demographics})
	if err != nil || string(found.Body) != "ann" {
		t.Errorf("got %q, %v", found.Body, err)
	}
}

// A waiter with an older applied index must not displace one that waits for a lease holder to reach a newer index. The
// latter must wake immediately, not when the lease expires.
func TestLeaseWaiterIsWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t)
		if err := create(t.Context(), r.Shard, "a", "ann"); err != nil {
			t.Fatal(err)
		}
		g, before := &r.AsLeader.grants, r.FedIndex()
		term, marker, _ := r.Tenure()
		r.AsLeader.Matches.Note("away", term, before)
		grant := func(holders map[raft.ServerID]*leaseGrant) {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.holders = holders
		}
		grant(map[raft.ServerID]*leaseGrant{"away": {Until: time.Now().Add(time.Hour)}})
		done := make(chan error, 1)
		go func() { done <- create(t.Context(), r.Shard, "b", "bob") }()
		time.Sleep(LeaderLeaseDuration / 2)
		synctest.Wait()
		if r.FedIndex() == before || !g.blocked.Load() {
			t.Fatal("the write is not waiting for the lease holder")
		}
		r.advanceAsLeader(term, marker, before)
		if !g.blocked.Load() {
			t.Error("the holder's acknowledgement would not advance the visible index")
		}
		grant(nil)
		r.AdvanceVisible()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
