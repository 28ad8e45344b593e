package pauses

import (
	"context"
	"iter"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Permissions returns the view for look-ups of a caller's rights. Its data is at most age old in real time.
// A node remembers a pause for [base.PauseMemory], so an age beyond that is measured by its own clocks.
func Permissions(c backend.Cluster, age time.Duration) people.ViewFunc {
	recent, current := backend.ViewFunc(c, base.Recent(age)), backend.ViewFunc(c, base.Freshness{})
	if age == 0 {
		return current
	}
	if age > base.PauseMemory {
		return recent
	}
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		mark := c.MarkPauses()
		if !mark.Watched && !mark.Suspected {
			return recent(ctx, subject, look)
		}
		check := Postponing(ctx, mark)
		// For a write, a leader vouches only for the control group.
		if check == nil || check.IsWrite() && subject.Slot() != record.ControlSlot {
			if c.PausedSince(ctx, mark) {
				return current(ctx, subject, look)
			}
			return recent(ctx, subject, look)
		}
		if mark.Watched {
			check.Watch(c, mark)
			return recent(ctx, subject, look)
		}
		var read readSet
		err := recent(ctx, subject, func(r record.Reader) error {
			read.Reader = r
			return look(&read)
		})
		check.Verify(mark, func(ctx context.Context) (same bool, err error) {
			err = current(ctx, subject, func(r record.Reader) (err error) {
				same, err = read.isSameIn(r)
				return err
			})
			return same, err
		})
		return err
	}
}

// Confirmed runs some look-ups of [Permissions] so that together they wait for at most one round trip. It runs them again
// if they were out of date. Within a read, it leaves that to the request.
func Confirmed(ctx context.Context, lookUp func(context.Context) error) error {
	if within := Postponing(ctx, base.PauseMark{}); within != nil {
		return lookUp(ctx)
	}
	var check Check
	if err := lookUp(check.Open(ctx, false)); err != nil {
		return err
	}
	passes, err := check.Close(ctx)
	if err != nil || passes {
		return err
	}
	return lookUp(&check)
}

// readSet is a reader that notes the records that a look-up reads.
type readSet struct {
	record.Reader
	versions []version
	// scanned means that it has read more than single records.
	scanned bool
}

// version identifies the record that was read under a key. Its index is 0 for a missing record.
type version struct {
	key   record.Key
	index uint64
}

// Get implements [record.Reader].
func (s *readSet) Get(key record.Key) (record.Record, bool, error) {
	rec, found, err := s.Reader.Get(key)
	s.versions = append(s.versions, version{key, rec.Index})
	return rec, found, err
}

// Scan implements [record.Reader].
func (s *readSet) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	s.scanned = true
	return s.Reader.Scan(subject, table)
}

// ScanFrom implements [record.Reader].
func (s *readSet) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	s.scanned = true
	return s.Reader.ScanFrom(subject, table, from)
}

// History implements [record.Reader].
func (s *readSet) History(key record.Key) iter.Seq2[record.Record, error] {
	s.scanned = true
	return s.Reader.History(key)
}

// isSameIn reports whether the look-up is certain to read the same in another view.
func (s *readSet) isSameIn(r record.Reader) (bool, error) {
	for _, read := range s.versions {
		rec, _, err := r.Get(read.key)
		if err != nil || rec.Index != read.index {
			return false, err
		}
	}
	return !s.scanned, nil
}
