package storage

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// CandidateTables returns the tables up to last in which a subject may have records, in ascending order. A scan of any
// other table would find nothing. It uses one iterator, whereas each scan creates its own.
func (v *View) CandidateTables(subject record.Subject, last record.Table) ([]record.Table, error) {
	slot := subject.Slot()
	if !v.bounds.Owns(slot) {
		return nil, misplaced(record.Key{Subject: subject})
	}
	it, err := v.clone(slotSpan(slot, slot))
	if err != nil {
		return nil, err
	}
	tables := make([]record.Table, 0, 8)
	s := within(appendSubject(nil, subject, 0))
	for i := range last {
		table := i + 1
		setTable(s.low, table)
		setTable(s.high, table)
		// A seek would step over all deleted records of a queue, which a scan skips. Similarly, the limit keeps it from
		// stepping over those of other subjects.
		if table.IsQueue() || it.SeekGEWithLimit(s.low, s.high) == pebble.IterValid && bytes.HasPrefix(it.Key(), s.low) {
			tables = append(tables, table)
		}
		if it.Error() != nil {
			break // the next seek would clear the error, which Close returns
		}
	}
	return tables, closeIterator(it, v.timer)
}
