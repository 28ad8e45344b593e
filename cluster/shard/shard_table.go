package shard

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Table knows the shards of a cluster, and which of them owns each slot.
type Table struct {
	Host   *Host
	routes atomic.Pointer[Routes]
	// learning is held while the routes are replaced.
	learning sync.Mutex
	watchers []chan struct{}
}

// NewTable returns a table without routes. [Table.InitRoutes] adds them once the number of shards is known.
func NewTable(h *Host) *Table { return &Table{Host: h} }

// localVisible returns a shard's local visible index, or 0 unless a local replica has caught up.
func (t *Table) localVisible(id base.ShardID) uint64 {
	if r := t.ShardByID(id).Local(); r != nil && r.CaughtUp() {
		return r.Visible.Load()
	}
	return 0
}

// ShardOf returns the shard that owns a subject according to the current routes.
func (t *Table) ShardOf(subject record.Subject) *Shard { return t.routes.Load().ShardOf(subject) }

// AwaitControl blocks until all previously acknowledged control group writes are visible locally.
func (t *Table) AwaitControl(ctx context.Context) error {
	control := t.ShardByID(0).Local()
	if control == nil || control.Group() == nil {
		return base.Retry(base.ErrUnavailable, 50*time.Millisecond)
	}
	return control.ReadBarrier(ctx)
}

// ForEachShard calls visit for all shards concurrently and reports whether any call returned true. It starts over if a shard is
// absorbed during the calls.
func (t *Table) ForEachShard(visit func(*Shard) (bool, error)) (any bool, err error) {
	shards := t.Shards()
	yes, errs := make([]bool, len(shards)), make([]error, len(shards))
	var wg sync.WaitGroup
	for i, s := range shards {
		wg.Go(func() { yes[i], errs[i] = visit(s) })
	}
	wg.Wait()
	if slices.ContainsFunc(shards, (*Shard).IsRetired) {
		any, err = t.ForEachShard(visit)
		return any || slices.Contains(yes, true), err
	}
	return slices.Contains(yes, true), errors.Join(errs...)
}

// Searchers divides the data shards into searchable local replicas and shards that must be searched remotely.
func (t *Table) Searchers() (here []*Replica, away []*Shard) {
	for _, s := range t.Shards()[1:] {
		r := s.Serving()
		if r == nil {
			away = append(away, s)
			continue
		}
		here = append(here, r)
	}
	return here, away
}

// AreAll reports whether every replica satisfies the predicate.
func AreAll(in []*Replica, is func(*Replica) bool) bool {
	return !slices.ContainsFunc(in, func(r *Replica) bool { return !is(r) })
}
