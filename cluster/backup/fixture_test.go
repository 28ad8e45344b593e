package backup

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// memoryGroup is a control group in memory. A copy of the map is a clone of the cluster.
type memoryGroup map[record.Key]record.Record

func (g memoryGroup) update(
	_ context.Context, _ record.Subject, _ record.RequestID, rule base.TxnFunc,
) (base.TxnResult, error) {
	m, err := rule(recordtest.New(slices.Collect(maps.Values(g))...))
	if err == nil {
		for _, w := range m.Writes {
			g[w.Key] = record.Record{Key: w.Key, Version: w.Version, Body: w.Body}
		}
	}
	return base.TxnResult{}, err
}

func emptyArchive(t *testing.T) place {
	location := t.TempDir()
	a, err := archive.Open(location, nil)
	check(t, err)
	return place{a.Cluster("c1"), a, location}
}

func cutAt(index uint64, chain string) archive.Cut {
	return archive.Cut{Shards: []archive.ShardCut{{Shard: 1, EntryID: consensus.EntryID{Term: 1, Index: index}, Chain: chain}}}
}

// idleRun returns a run whose loops are not started. Its cluster has one shard, whose log ends at index 10.
func idleRun(t *testing.T, group memoryGroup, at place) *run {
	h := shard.NewHost(t.Context(), shard.HostConfig{})
	cut := func(context.Context) (archive.Cut, error) { return cutAt(10, ""), nil }
	owner := newArchiveOwner(group.update, cut, func() string { return "n1" })
	s := &Service{host: h, clock: h.Clock.Base, pace: time.Second, metrics: newMetrics(), owner: owner}
	return &run{service: s, location: at.location, at: at}
}

// takeOver claims the archive as a new leader does.
func takeOver(ctx context.Context, r *run) error {
	current, err := r.service.owner.checkOwner(ctx, r.at, true)
	if err != nil {
		return err
	}
	return r.claimArchive(ctx, current)
}
