package requests

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage"
)

// attemptSearch runs one attempt on the replicas and returns the position that it read. It completes partial with
// the replicas' state.
func attemptSearch(
	ctx context.Context, h *shard.Host, s *candidates.Search, in []*shard.Replica, partial candidates.Source,
) (at base.Position, err error) {
	defer partial.Ticket.Release()
	source := searchSource{Source: partial, ctx: ctx, replicas: in}
	defer func() {
		if failed := source.close(); failed != nil {
			err = errors.Join(err, failed)
		}
	}()
	if s.NeedsIndex() {
		at, err = source.openWithIndex(h)
	} else {
		at, err = source.openViews()
	}
	if err != nil {
		return at, err
	}
	source.Backfilled = func(i int, name string) (bool, error) { return in[i].Jobs.BackfilledAt(source.Views[i], name) }
	return at, shard.FromIndex(s.Run(source.Source))
}

// searchSource opens and closes what one attempt at a search reads. Its views are parallel to its replicas.
type searchSource struct {
	candidates.Source
	ctx      context.Context
	replicas []*shard.Replica
}

// openWithIndex is like openViews, but also opens the search index at the same position.
func (s *searchSource) openWithIndex(h *shard.Host) (at base.Position, err error) {
	epochs := make([]uint64, len(s.replicas))
	for i, r := range s.replicas {
		if epochs[i], err = h.Workers.Indexer.BeginSearch(&r.Indexing); err != nil {
			return at, shard.FromIndex(err)
		}
	}
	// Open the index reader before the views, so that it contains nothing newer than they do.
	if s.Index, err = h.Index.Begin(); err != nil {
		return at, shard.FromIndex(err)
	}
	if at, err = s.openViews(); err != nil {
		return at, err
	}
	defer readtrace.From(s.ctx).Since(readtrace.SearchIndex, time.Now())
	for i, r := range s.replicas {
		if err := h.Workers.Indexer.CatchUp(&r.Indexing, epochs[i], s.Views[i]); err != nil {
			return at, shard.FromIndex(err)
		}
	}
	s.Derived = h.Workers.Recalled.Documents
	return at, nil
}

// openViews opens each replica at its visible index and returns the combined position. The views share their iterators,
// which are created after every visible index has been read. If a shard changes in between, each view opens its own.
func (s *searchSource) openViews() (at base.Position, err error) {
	if at, err = s.openEach((*storage.Shard).LazyView); err != nil || len(s.replicas) == 0 {
		return at, err
	}
	if s.Group, err = storage.GroupViews(s.Views); err == nil {
		return at, nil
	}
	s.Views = nil // the error has closed them
	return s.openEach((*storage.Shard).View)
}

// openEach opens the replicas' views with the given method.
func (s *searchSource) openEach(open func(*storage.Shard, uint64) (*storage.View, error)) (at base.Position, err error) {
	s.Views = make([]*storage.View, 0, len(s.replicas))
	places := make([]base.LogPosition, 0, len(s.replicas))
	for _, r := range s.replicas {
		view, place, err := r.OpenVisible(s.ctx, func(index uint64) (*storage.View, error) { return open(r.State, index) })
		if err != nil {
			return at, r.NoReplicaIfClosed(shard.AsNoReplica(err))
		}
		s.Views = append(s.Views, view)
		if view.Bounds().MergeTarget != 0 {
			return at, base.ErrMoved
		}
		places = append(places, place)
	}
	return base.PositionOf(places), nil
}

func (s *searchSource) close() error {
	if s.Group != nil {
		s.Group.Close()
	} else {
		for _, view := range s.Views {
			view.Close()
		}
	}
	if s.Index == nil {
		return nil
	}
	return s.Index.Close()
}
