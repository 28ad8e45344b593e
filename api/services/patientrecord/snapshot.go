package patientrecord

import (
	"context"
	"iter"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// snapshot holds an open view of each of a patient's NHS numbers. The first is of the surviving number.
type snapshot struct {
	survivor people.Holder
	views    []service.NumberView
}

// withSnapshot calls fn with a snapshot of the patient who has or had the number n. For a patient with one number it
// opens a single view.
func withSnapshot(ctx context.Context, view people.ViewFunc, n fhir.Number, fn func(*snapshot) error) error {
	for range people.MaxHops {
		var s snapshot
		err := view(ctx, record.Subject(n), func(r record.Reader) (err error) {
			if s.survivor, err = people.HolderOf(r, n); err != nil || s.survivor.Into != "" {
				return err
			}
			numbers, err := view.WithView(r, n).Numbers(ctx, n)
			if err != nil {
				return err
			}
			s.views = []service.NumberView{{Number: n, Reader: r, Current: r}}
			return s.openMerged(ctx, view, numbers[1:], fn)
		})
		if err != nil || s.survivor.Into == "" {
			return err
		}
		n = s.survivor.Into
	}
	return people.ErrCircle
}

// openMerged opens a nested view for each number, and calls fn inside the last. It skips a number whose merge has been
// undone since it was listed, because its records are then another patient's.
func (s *snapshot) openMerged(ctx context.Context, view people.ViewFunc, numbers []fhir.Number,
	fn func(*snapshot) error) error {
	if len(numbers) == 0 {
		return fn(s)
	}
	return view(ctx, record.Subject(numbers[0]), func(r record.Reader) error {
		holder, err := people.HolderOf(r, numbers[0])
		if err != nil {
			return err
		}
		if slices.Contains(s.numbers(), holder.Into) {
			s.views = append(s.views, service.NumberView{Number: numbers[0], Reader: r, Current: r})
		}
		return s.openMerged(ctx, view, numbers[1:], fn)
	})
}

func (s *snapshot) numbers() (all []fhir.Number) {
	for _, view := range s.views {
		all = append(all, view.Number)
	}
	return all
}

// pastReader reads the versions that were current at a past time. It is only correct for tables that keep history, and
// its scans miss records that have been removed since.
type pastReader struct {
	// ctx ends the search through a long history.
	ctx     context.Context
	current record.Reader
	// at is in Unix microseconds.
	at int64
}

// History implements record.Reader.
func (p pastReader) History(key record.Key) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for rec, err := range p.current.History(key) {
			if err == nil {
				err = p.ctx.Err()
			}
			if err == nil && rec.Time > p.at {
				continue
			}
			if !yield(rec, err) || err != nil {
				return
			}
		}
	}
}

// Get implements record.Reader.
func (p pastReader) Get(key record.Key) (record.Record, bool, error) {
	for rec, err := range p.History(key) {
		return rec, err == nil && rec.Version != 0, err
	}
	return record.Record{}, false, nil
}

// Scan implements record.Reader.
func (p pastReader) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return p.rewind(p.current.Scan(subject, table))
}

// ScanFrom implements record.Reader.
func (p pastReader) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return p.rewind(p.current.ScanFrom(subject, table, from))
}

// rewind replaces each record with its past version, and drops those that did not exist yet.
func (p pastReader) rewind(newest iter.Seq2[record.Record, error]) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for rec, err := range newest {
			existed := true
			if err == nil && rec.Time > p.at {
				rec, existed, err = p.Get(rec.Key)
			}
			if err == nil && !existed {
				continue
			}
			if !yield(rec, err) || err != nil {
				return
			}
		}
	}
}
