package storage

import (
	"bytes"
	"errors"
	"slices"

	"vertebra/storage/record"
)

// Subjects returns a page of subjects that have a key in any of the tables, and the cursor for the next page. It starts
// after from, stops after slot high, and returns no more than most subjects. The result may include subjects whose
// records are deleted or newer than the view.
func (v *View) Subjects(tables []record.Table, from record.Cursor, high record.Slot, most int) (all []record.Subject, next record.Cursor, err error) {
	high = min(high, v.bounds.High)
	it, err := v.clone(slotSpan(from.Slot, high))
	if err != nil {
		return nil, from, err
	}
	defer func() { err = errors.Join(err, closeIterator(it, v.timer)) }()
	for next = from; it.SeekGE(appendSlot(nil, next.Slot)); next = (record.Cursor{Slot: next.Slot + 1}) {
		if slot := slotOf(it.Key()); slot != next.Slot {
			next = record.Cursor{Slot: slot}
		}
		var found []record.Subject
		room := most - len(all)
		for _, table := range tables {
			prefix, after := appendSlotTable(nil, next.Slot, table), next.After
			for range room {
				if !it.SeekGE(within(appendPart(bytes.Clone(prefix), after)).high) || !bytes.HasPrefix(it.Key(), prefix) {
					break
				}
				subject, _, err := cutPart(it.Key()[recordHeaderLen:])
				if err != nil {
					return nil, from, err
				}
				after = string(subject)
				found = append(found, record.Subject(after))
			}
			if err := it.Error(); err != nil { // the next seek would clear it
				return nil, from, err
			}
		}
		slices.Sort(found)
		if found = slices.Compact(found); len(found) >= room {
			return append(all, found[:room]...), record.CursorAfter(found[room-1]), nil
		}
		all = append(all, found...)
	}
	return all, record.Cursor{Slot: high + 1}, nil
}
