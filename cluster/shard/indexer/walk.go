package indexer

import (
	"iter"
	"math"
	"time"

	"vertebra/cluster/shard/candidates"
	"vertebra/index/engine"
	"vertebra/storage"
	"vertebra/storage/record"
)

// walk tracks the progress of a shard's rebuild. Its cursors divide the shard's slots, so that each core can advance one.
type walk struct {
	generation uint32
	slots      int
	cursors    []cursor
	progress
}

// cursor is a position among the indexed records of a range of slots, which are ordered by slot, table and key. It can
// stop within a slot, which in a nation has over a hundred thousand documents.
type cursor struct {
	// slot is the current slot, and end is the first one after the range.
	slot, end record.Slot
	// table is an index into Indexer.tables.
	table int
	// If set, next is the first record of the table that has not been read.
	next record.Key
}

func newWalk(b *storage.Bounds, cursors int, now time.Time) *walk {
	w := &walk{generation: b.Generation, slots: int(b.High-b.Low) + 1, progress: progress{began: now}}
	start := func(i int) record.Slot { return b.Low + record.Slot(i*w.slots/cursors) }
	for i := range cursors {
		w.cursors = append(w.cursors, cursor{slot: start(i), end: start(i + 1)})
	}
	return w
}

// unfinished returns up to limit of the cursors that have slots left.
func (w *walk) unfinished(limit int) (cursors []*cursor) {
	for i := range w.cursors {
		if c := &w.cursors[i]; c.slot < c.end && len(cursors) < limit {
			cursors = append(cursors, c)
		}
	}
	return cursors
}

func (w *walk) slotsLeft() (left int) {
	for _, c := range w.cursors {
		left += int(c.end - c.slot)
	}
	return left
}

// Documents returns the documents that the index should contain for a slot.
func (x *Indexer) Documents(view *storage.View, slot record.Slot) ([]engine.Update, error) {
	return x.advance(view, &cursor{slot: slot, end: slot + 1}, math.MaxInt)
}

// advance moves a cursor over up to limit records, and returns the documents of those that have one.
func (x *Indexer) advance(view *storage.View, c *cursor, limit int) (updates []engine.Update, err error) {
	for ; c.slot < c.end; c.slot, c.table = c.slot+1, 0 {
		if c.table == 0 && c.next == (record.Key{}) {
			c.slot, err = view.FirstUsedSlot(c.slot, c.end)
			if err != nil {
				return nil, err
			}
			if c.slot == c.end {
				break
			}
		}
		for ; c.table < len(x.tables); c.table, c.next = c.table+1, (record.Key{}) {
			table := x.tables[c.table]
			profile := x.Profile(table).Number
			for d, err := range x.documentsFrom(view, table, c.slot, c.next) {
				if err != nil {
					return nil, err
				}
				if limit == 0 {
					c.next = d.Key
					return updates, nil
				}
				limit--
				if len(d.Content) > 0 {
					id := candidates.DocumentID(d.Key)
					updates = append(updates, engine.Update{Slot: uint16(c.slot), ID: id, Profile: profile, Document: d.Content})
				}
			}
		}
	}
	return updates, nil
}

// documentsFrom yields the stored or derived documents of a table in one slot. A derived document may be empty.
func (x *Indexer) documentsFrom(
	view *storage.View, table record.Table, slot record.Slot, from record.Key,
) iter.Seq2[storage.Document, error] {
	derive := x.config.Recalled.Documents[table]
	if derive == nil {
		return view.Documents(table, slot, from)
	}
	return func(yield func(storage.Document, error) bool) {
		for found, err := range view.SlotRecords(table, slot, from) {
			if err != nil {
				yield(storage.Document{}, err)
				return
			}
			if !yield(storage.Document{Key: found.Key, Content: derive(found)}, nil) {
				return
			}
		}
	}
}
