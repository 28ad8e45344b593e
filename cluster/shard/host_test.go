package shard

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/consensus/transport"
	"vertebra/index/engine"
	"vertebra/storage"
	"vertebra/storage/record"
)

// standaloneEnv is a fake environment with no peers and no jobs.
type standaloneEnv struct {
	Peers
	ClusterMap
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

// startReplica runs the only replica of a shard, without a node, until the test ends.
func startReplica(t *testing.T) *Replica {
	t.Helper()
	env, h := &standaloneEnv{}, NewHost(context.Background(), HostConfig{})
	h.SetCluster(env, env)
	r := openTestReplica(t, h)
	check(t, r.Join([]raft.Server{{ID: "n1", Address: "n1"}}))
	return r
}

// openTestReplica opens a replica that has not joined its group, and closes it when the test ends.
func openTestReplica(t *testing.T, h *Host) *Replica {
	t.Helper()
	h.Server = "n1"
	var err error
	h.Store, err = storage.Open("alone", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	check(t, err)
	h.Index, err = engine.Open(engine.Options{Dir: t.TempDir()})
	check(t, err)
	s := &Shard{ID: 1, Slots: SlotsOf(1, 1), Host: h, Queue: NewSubjectQueue(8, 8)}
	r, err := s.OpenReplica(func(*Replica) Jobs { return &standaloneEnv{} }, nil)
	check(t, err)
	s.Attach(r)
	t.Cleanup(func() {
		h.Background.End()
		check(t, r.Close())
		h.Background.Wait()
		check(t, errors.Join(h.Index.Close(), h.Store.Close()))
	})
	return r
}

// create writes a subject's first record.
func create(ctx context.Context, s *Shard, subject record.Subject, body string) error {
	key := record.Key{Subject: subject, Table: record.Demographics}
	m := record.Mutation{Subject: subject, Writes: []record.Write{{Key: key, Version: 1, Body: []byte(body)}}}
	_, err := s.Propose(ctx, record.Command{Kind: record.KindMutation, Mutation: m})
	return err
}
