package shard

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/consensus/transport"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// lonely is a fake environment with no peers, a healthy disk and no jobs.
type lonely struct {
	Peers
	Map
}

func (*lonely) Version() int                         { return VersionNewest }
func (*lonely) Replicas(ShardID) []placement.Replica { return nil }
func (*lonely) Leader(ShardID) string                { return "" }
func (*lonely) Others() []string                     { return nil }

func (*lonely) Group(ShardID) (*transport.Group, error)                    { return nil, nil }
func (*lonely) Starts(*atomic.Int64) time.Duration                         { return 0 }
func (*lonely) Ends(*atomic.Int64, time.Duration, func(*Pacer) *Latencies) {}
func (*lonely) RoomForLog(context.Context) error                           { return nil }
func (*lonely) IsReadOnly() bool                                           { return false }
func (*lonely) Hangs() bool                                                { return false }
func (*lonely) Begin()                                                     {}
func (*lonely) Wake()                                                      {}
func (*lonely) OnApplied([]storage.Entry, [][]record.Result)               {}
func (*lonely) OnVisible(uint64)                                           {}
func (*lonely) HasPostings(context.Context) bool                           { return true }
func (*lonely) IsWhole(context.Context) bool                               { return true }
func (*lonely) ShowsBackfilled(*storage.View, string) (bool, error)        { return true, nil }
func (*lonely) IsMade(context.Context) bool                                { return true }

// A shard serves transactions and reads without a Node.
func TestAShardRunsOnAHostAlone(t *testing.T) {
	store, err := storage.Open("alone", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	stands := &lonely{}
	h := &Host{
		Server: "n1", Log: slog.New(slog.DiscardHandler), Store: store, Peers: stands, Places: stands, Disk: stands,
		Counts: NewCounts(), EarlierLeases: func() bool { return false },
	}
	h.Clock.Base = SystemClock{}
	h.Indexer.Begin(h)
	if h.Index, err = index.Open(index.Options{Dir: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	defer h.Index.Close()
	h.Ctx, h.Stop = context.WithCancel(t.Context())
	s := &Shard{ID: 1, Slots: SlotsOf(1, 1), Host: h, Queue: NewSubjectQueue(8, 8)}
	r, err := s.OpenReplica(func(*Replica) Jobs { return stands }, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Join([]raft.Server{{ID: "n1", Address: "n1"}}); err != nil {
		t.Fatal(err)
	}
	s.Held.Store(r)
	key := record.Key{Subject: "s", Table: record.Demographics}
	put := func(record.Reader) (record.Mutation, error) {
		return record.Mutation{
			Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1, Body: []byte("ann")}},
		}, nil
	}
	if _, err := s.Decide(t.Context(), "s", record.RequestID{}, put); err != nil {
		t.Fatal(err)
	}
	view, err := s.View(t.Context(), "s", Freshness{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if found, _, err := view.Get(key); err != nil || string(found.Body) != "ann" {
		t.Errorf("got %q, %v", found.Body, err)
	}
	view.Close()
	h.End()
	if err := r.Close(); err != nil {
		t.Error(err)
	}
	h.Work.Wait()
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}
