package pending

import (
	"slices"

	"vertebra/index"
	"vertebra/storage/record"
)

// Snapshot is an immutable copy of a [List]. The zero value has no entries.
//
// Each method whose name begins with For returns the log index that a reader must wait for, or 0 if it need not wait.
type Snapshot struct {
	entries []*entry
	unknown uint64
}

// IsEmpty reports whether nothing is pending.
func (s Snapshot) IsEmpty() bool { return len(s.entries) == 0 && s.unknown == 0 }

// Above returns the part of the snapshot that a view at index lacks.
func (s Snapshot) Above(index uint64) Snapshot {
	s.entries = above(s.entries, index)
	if s.unknown <= index {
		s.unknown = 0
	}
	return s
}

// UpTo returns the snapshot without the entries after index, for a reader that knows them to be visible nowhere.
func (s Snapshot) UpTo(index uint64) Snapshot {
	s.entries = s.entries[:len(s.entries)-len(above(s.entries, index))]
	s.unknown = min(s.unknown, index)
	return s
}

// newest returns the index of the newest entry that conflicts.
func (s Snapshot) newest(conflicts func(*entry) bool) uint64 {
	for _, e := range slices.Backward(s.entries) {
		if conflicts(e) {
			return max(e.index, s.unknown)
		}
	}
	return s.unknown
}

// ForShard is for a reader of anything in the shard.
func (s Snapshot) ForShard() uint64 { return s.newest((*entry).writesShard) }

// ForSlot is for a reader of any subject in a slot.
func (s Snapshot) ForSlot(slot record.Slot) uint64 {
	return s.newest(func(e *entry) bool { return e.writesSlot(slot) })
}

// ForSubject is for a reader of one subject.
func (s Snapshot) ForSubject(subject record.Subject) uint64 {
	if len(s.entries) == 0 {
		return s.unknown
	}
	slot := subject.Slot()
	return s.newest(func(e *entry) bool { return e.writesSubject(subject, slot) })
}

// ForKeys is for a reader of some records of one subject. It ignores the Subject of the keys.
func (s Snapshot) ForKeys(subject record.Subject, keys []record.Key) uint64 {
	slot := subject.Slot()
	return s.newest(func(e *entry) bool { return e.writesSubject(subject, slot) && e.writesKeys(subject, keys) })
}

// Beyond these limits a search waits for the whole shard. During a bulk load that is cheaper than testing every
// document, and it bounds the subjects that a remote search reports.
const (
	maxSearchedSlots = 512
	maxSearchedBytes = 1 << 20
)

// ForSearch is for a search, to which matches applies the query. It covers only the entries that could add a match. The
// caller must afterwards check the subjects that it has consulted against [Snapshot.AppendSubjects].
func (s Snapshot) ForSearch(matches func(record.Table, index.Document) bool) uint64 {
	slots, bytes := 0, 0
	for _, e := range s.entries {
		slots += len(e.footprint.Hashes)
		bytes += len(e.data)
	}
	if slots > maxSearchedSlots || bytes > maxSearchedBytes {
		return s.ForShard()
	}
	return s.newest(func(e *entry) bool {
		all := e.effects()
		return all.everything || slices.ContainsFunc(all.documents, func(d document) bool { return matches(d.table, d.content) })
	})
}

// AppendSubjects appends the subjects that the entries write, possibly with repeats. The list is complete only above an
// index from one of the For methods, since the entries that conflict with everything name no subjects.
func (s Snapshot) AppendSubjects(dst []record.Subject) []record.Subject {
	for _, e := range s.entries {
		dst = append(dst, e.effects().subjects...)
	}
	return dst
}

// SubjectsIn is like AppendSubjects, for the subjects of one slot.
func (s Snapshot) SubjectsIn(slot record.Slot) (subjects []record.Subject) {
	for _, e := range s.entries {
		if !e.writesSlot(slot) {
			continue
		}
		for _, subject := range e.effects().subjects {
			if subject.Slot() == slot {
				subjects = append(subjects, subject)
			}
		}
	}
	return subjects
}
