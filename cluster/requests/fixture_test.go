package requests

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/consensus/transport"
	"vertebra/index/engine"
	"vertebra/storage"
	"vertebra/storage/record"
)

// standaloneEnv is a fake environment with no peers and no jobs.
type standaloneEnv struct {
	shard.Peers
	shard.ClusterMap
}

func (*standaloneEnv) Version() int                              { return versions.Newest }
func (*standaloneEnv) Replicas(base.ShardID) []placement.Replica { return nil }
func (*standaloneEnv) Leader(base.ShardID) string                { return "" }
func (*standaloneEnv) MayReturn(string) bool                     { return true }
func (*standaloneEnv) Others() []string                          { return nil }

func (*standaloneEnv) Group(base.ShardID) (*transport.Group, error)     { return nil, nil }
func (*standaloneEnv) Begin()                                           {}
func (*standaloneEnv) Wake()                                            {}
func (*standaloneEnv) OnApplied([]storage.Entry, [][]record.Result)     {}
func (*standaloneEnv) OnVisible(uint64)                                 {}
func (*standaloneEnv) HasPostings(context.Context) bool                 { return true }
func (*standaloneEnv) HasAllTerms(context.Context) bool                 { return true }
func (*standaloneEnv) BackfilledAt(*storage.View, string) (bool, error) { return true, nil }
func (*standaloneEnv) IsReindexed(context.Context) bool                 { return true }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startShard runs the only replica of a shard, without a node, until the test ends. Its queue has eight places.
func startShard(t *testing.T) (*Router, *shard.Shard) {
	t.Helper()
	env, h := &standaloneEnv{}, shard.NewHost(context.Background(), shard.HostConfig{})
	h.SetCluster(env, env)
	h.Server = "n1"
	var err error
	h.Store, err = storage.Open("alone", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	check(t, err)
	h.Index, err = engine.Open(engine.Options{Dir: t.TempDir()})
	check(t, err)
	table := shard.NewTable(h)
	table.InitRoutes(1)
	s := table.ShardByID(1)
	s.Queue = shard.NewSubjectQueue(8, 8)
	r, err := s.OpenReplica(func(*shard.Replica) shard.Jobs { return env }, nil)
	check(t, err)
	s.Attach(r)
	t.Cleanup(func() {
		h.Background.End()
		check(t, r.Close())
		h.Background.Wait()
		check(t, errors.Join(h.Index.Close(), h.Store.Close()))
	})
	check(t, r.Join([]raft.Server{{ID: "n1", Address: "n1"}}))
	return NewRouter(table), s
}

// create writes a subject's first record.
func create(ctx context.Context, rt *Router, subject record.Subject, body string) error {
	key := record.Key{Subject: subject, Table: record.Demographics}
	_, err := rt.Update(ctx, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{
			Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1, Body: []byte(body)}},
		}, nil
	})
	return err
}

func TestShardRunsWithoutNode(t *testing.T) {
	rt, _ := startShard(t)
	if err := create(t.Context(), rt, "s", "ann"); err != nil {
		t.Fatal(err)
	}
	view, err := rt.View(t.Context(), "s", base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	found, _, err := view.Get(record.Key{Subject: "s", Table: record.Demographics})
	if err != nil || string(found.Body) != "ann" {
		t.Errorf("got %q, %v", found.Body, err)
	}
}
