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

// standaloneEnv is a fake environment with no peers, a healthy disk and no jobs.
type standaloneEnv struct {
	Peers
	ClusterMap
}

func (*standaloneEnv) Version() int                         { return VersionNewest }
func (*standaloneEnv) Replicas(ShardID) []placement.Replica { return nil }
func (*standaloneEnv) Leader(ShardID) string                { return "" }
func (*standaloneEnv) Others() []string                     { return nil }

func (*standaloneEnv) Group(ShardID) (*transport.Group, error)                           { return nil, nil }
func (*standaloneEnv) Starts(*atomic.Int64) time.Duration                                { return 0 }
func (*standaloneEnv) Ends(*atomic.Int64, time.Duration, func(*SlowDetector) *Latencies) {}
func (*standaloneEnv) WaitForLogSpace(context.Context) error                             { return nil }
func (*standaloneEnv) IsReadOnly() bool                                                  { return false }
func (*standaloneEnv) Hangs() bool                                                       { return false }
func (*standaloneEnv) Begin()                                                            {}
func (*standaloneEnv) Wake()                                                             {}
func (*standaloneEnv) OnApplied([]storage.Entry, [][]record.Result)                      {}
func (*standaloneEnv) OnVisible(uint64)                                                  {}
func (*standaloneEnv) HasPostings(context.Context) bool                                  { return true }
func (*standaloneEnv) HasAllTerms(context.Context) bool                                  { return true }
func (*standaloneEnv) BackfilledAt(*storage.View, string) (bool, error)                  { return true, nil }
func (*standaloneEnv) IsReindexed(context.Context) bool                                  { return true }

// A shard serves transactions and reads without a Node.
func TestAShardRunsOnAHostAlone(t *testing.T) {
	store, err := storage.Open("alone", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	stands := &standaloneEnv{}
	h := &Host{
		Server: "n1", Log: slog.New(slog.DiscardHandler), Store: store, Peers: stands, Places: stands, Disk: stands,
		Counts: NewMetrics(), EarlierLeases: func() bool { return false },
	}
	h.Clock.Base = SystemClock{}
	h.Workers.Indexer.Begin(h)
	if h.Index, err = index.Open(index.Options{Dir: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	defer h.Index.Close()
	h.Background.Ctx, h.Background.Stop = context.WithCancel(t.Context())
	s := &Shard{ID: 1, Slots: SlotsOf(1, 1), Host: h, Queue: newSubjectQueue(8, 8)}
	r, err := s.OpenReplica(func(*Replica) Jobs { return stands }, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Join([]raft.Server{{ID: "n1", Address: "n1"}}); err != nil {
		t.Fatal(err)
	}
	s.Local.Store(r)
	key := record.Key{Subject: "s", Table: record.Demographics}
	put := func(record.Reader) (record.Mutation, error) {
		return record.Mutation{
			Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1, Body: []byte("ann")}},
		}, nil
	}
	if _, err := s.Update(t.Context(), "s", record.RequestID{}, put); err != nil {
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
	h.Background.End()
	if err := r.Close(); err != nil {
		t.Error(err)
	}
	h.Background.Work.Wait()
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}
