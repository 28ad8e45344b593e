package shard

import (
	"slices"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// openViews opens each replica at its visible index and returns the combined position. The views share their iterators,
// which are created after every visible index has been read. If a shard changes in between, each view opens its own.
func (s *search) openViews(in []*Replica) (at Position, err error) {
	if at, err = s.openEach(in, (*storage.Shard).LazyView); err != nil || len(in) == 0 {
		return at, err
	}
	if s.group, err = storage.GroupViews(s.views); err == nil {
		return at, nil
	}
	s.views = nil // the error has closed them
	return s.openEach(in, (*storage.Shard).View)
}

// openEach opens the replicas' views with the given method.
func (s *search) openEach(
	in []*Replica, open func(*storage.Shard, uint64) (*storage.View, error),
) (at Position, err error) {
	s.views, at.places = make([]*storage.View, 0, len(in)), make([]LogPosition, 0, len(in))
	for _, r := range in {
		view, place, err := r.openVisible(s.ctx, func(index uint64) (*storage.View, error) { return open(r.State, index) })
		if err != nil {
			return at, r.NoReplicaIfClosed(AsNoReplica(err))
		}
		s.views = append(s.views, view)
		if view.Bounds().MergeTarget != 0 {
			return at, ErrMoved
		}
		at.places = withPlace(at.places, place)
	}
	return at, nil
}

func (s *search) closeViews() {
	if s.group != nil {
		s.group.Close()
		return
	}
	for _, view := range s.views {
		view.Close()
	}
}

// findHolders looks up each scan in the node's directory of postings, so that it visits only the shards with
// candidates.
func (s *search) findHolders() (err error) {
	isListed := func(scan index.Scan) bool { return record.InDirectory(scan.Field) }
	if s.group == nil || !slices.ContainsFunc(s.scans, isListed) {
		return nil
	}
	s.holders = make([]storage.Holders, len(s.scans))
	for i, scan := range s.scans {
		if s.holders[i], err = s.group.Holders(scan.Field, scan.Low, scan.High); err != nil {
			return err
		}
	}
	return nil
}
