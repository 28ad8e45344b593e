package requests

import (
	"iter"
	"slices"
	"strings"

	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Select implements [record.Selector].
func (v *View) Select(subject record.Subject, s *record.Selection) iter.Seq2[record.Record, error] {
	var records iter.Seq2[record.Record, error]
	switch reading := v.Reading.(type) {
	case *RemoteRead:
		records = reading.selected(subject, s)
	case *storage.View:
		records = selected(v.Of, reading, subject, s, "")
	default:
		return v.Scan(subject, s.Table)
	}
	return func(yield func(record.Record, error) bool) {
		if err := v.guard(subject); err != nil {
			yield(record.Record{}, err)
			return
		}
		for found, err := range records {
			if !yield(found, v.readError(err)) {
				return
			}
		}
	}
}

// selected yields at least the selected records whose Rest is at or after from. view belongs to the replica r. If r is nil,
// or some of its records have no labels yet, selected yields the whole table.
func selected(r *shard.Replica, view *storage.View, subject record.Subject, s *record.Selection,
	from string) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		rests, ok, err := labelled(r, view, subject, s)
		if err != nil {
			yield(record.Record{}, err)
			return
		}
		if !ok {
			view.ScanFrom(subject, s.Table, from)(yield)
			return
		}
		first, _ := slices.BinarySearch(rests, from)
		for _, rest := range rests[first:] {
			found, exists, err := view.Get(record.Key{Subject: subject, Table: s.Table, Rest: rest})
			if (exists || err != nil) && !yield(found, err) || err != nil {
				return
			}
		}
	}
}

// labelled is like storage.View.Labelled, but also reports false until the selection's backfill has finished.
func labelled(r *shard.Replica, view *storage.View, subject record.Subject, s *record.Selection) ([]string, bool, error) {
	if r == nil {
		return nil, false, nil
	}
	if done, err := r.Jobs.BackfilledAt(view, s.Backfill); !done {
		return nil, false, err
	}
	return view.Labelled(subject, s)
}

// selected yields at least the selected records, from the bundle if it has them.
func (r *RemoteRead) selected(subject record.Subject, s *record.Selection) iter.Seq2[record.Record, error] {
	own := subject == r.subject
	if own && r.Bundle.Holds(s.Table) {
		return r.ScanFrom(subject, s.Table, "")
	}
	if !own || !r.Bundle.holdsSelection(s) {
		return r.pages(readSelection, record.Key{Subject: subject, Table: s.Table, Rest: string(appendSelection(nil, s))})
	}
	return func(yield func(record.Record, error) bool) {
		// The hint's keys and links may have added records to the table.
		all := slices.DeleteFunc(slices.Clone(r.Bundle.Records), func(f record.Record) bool { return f.Key.Table != s.Table })
		slices.SortFunc(all, func(a, b record.Record) int { return strings.Compare(a.Key.Rest, b.Key.Rest) })
		for _, found := range slices.CompactFunc(all, func(a, b record.Record) bool { return a.Key == b.Key }) {
			if !yield(found, nil) {
				return
			}
		}
	}
}
