package shard

import (
	"sync"

	"vertebra/storage"
	"vertebra/storage/record"
)

// tableWrites remembers when each table of the control group was last written. With that, a fresh replica can confirm
// that a stale one has all of some tables, which is how a reader of a node's own state goes around a cut link.
type tableWrites struct {
	mu sync.Mutex
	// last holds the newest write of each table after the log index since, and up to through.
	last           map[record.Table]uint64
	since, through uint64
}

// note records a batch that was applied to the state at the index before.
func (w *tableWrites) note(before uint64, batch []storage.Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last == nil || before != w.through { // the state has come from the disk or a snapshot
		w.last, w.since = map[record.Table]uint64{}, before
	}
	for _, entry := range batch {
		for _, command := range entry.Commands {
			switch command.Kind {
			case record.KindMutation, record.KindMarker, record.KindCollect:
			default:
				w.since = entry.Index
			}
			for _, write := range command.Mutation.Writes {
				w.last[write.Key.Table] = entry.Index
			}
			for _, added := range command.Mutation.Appends {
				w.last[added.Key.Table] = entry.Index
			}
		}
		w.through = entry.Index
	}
}

// sameSince returns a log index from which the tables have not changed, up to the index at.
func (w *tableWrites) sameSince(at uint64, tables []record.Table) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at > w.through {
		return at
	}
	since := w.since
	for _, table := range tables {
		since = max(since, w.last[table])
	}
	return min(since, at)
}

// TablesSameSince returns a log index from which some tables of the control group have not changed, up to the index at.
func (r *Replica) TablesSameSince(at uint64, tables []record.Table) uint64 {
	return r.feed.tables.sameSince(at, tables)
}

// ReplicaSince returns the local replica if it shows a log index that another has returned from TablesSameSince, and nil
// otherwise. However stale it is, it then has all of those tables.
func (s *Shard) ReplicaSince(index uint64) *Replica {
	r := s.Running()
	if r == nil || r.LacksState() || !hasMetLeader(r) || r.Visible.Load() < index {
		return nil
	}
	return r
}
