package storage

import (
	"iter"

	"vertebra/storage/record"
)

// Document is a record's search document.
type Document struct {
	Key     record.Key
	Content []byte
}

// FirstUsedSlot returns the first slot with from <= slot < end in which the store may have a record, or else end.
// It lets a walk over a small shard skip its many empty slots.
func (v *View) FirstUsedSlot(from, end record.Slot) (record.Slot, error) {
	for kv, err := range v.scan(span{low: appendSlot(nil, from), high: appendSlot(nil, end)}) {
		if err != nil {
			return from, err
		}
		return slotOf(kv.key), nil
	}
	return end, nil
}

// Documents yields copies of the search documents of a table's records in one slot. It does not read the records.
// If from is set, it starts at that record.
func (v *View) Documents(table record.Table, slot record.Slot, from record.Key) iter.Seq2[Document, error] {
	return func(yield func(Document, error) bool) {
		if !v.bounds.Owns(slot) {
			return
		}
		s := within(appendSlotTable(nil, slot, record.Documents))
		if from != (record.Key{}) {
			s.low = appendRecord(nil, documentKey(from))
		}
		for kv, err := range v.visible(s, nil) {
			var d Document
			if err == nil {
				d, err = cutKeyAndDocument(kv)
			}
			if err != nil {
				yield(Document{}, err)
				return
			}
			if d.Key.Table == table && len(d.Content) > 0 && !yield(Document{d.Key, cloned(d.Content)}, nil) {
				return
			}
		}
	}
}

// SlotRecords yields a table's records in one slot. If from is set, it starts at that record.
func (v *View) SlotRecords(table record.Table, slot record.Slot, from record.Key) iter.Seq2[record.Record, error] {
	if !v.bounds.Owns(slot) {
		return func(func(record.Record, error) bool) {}
	}
	s := within(appendSlotTable(nil, slot, table))
	if from != (record.Key{}) {
		s.low = appendRecord(nil, from)
	}
	return v.cutAll(v.visible(s, nil))
}

// cutKeyAndDocument decodes a stored document. The content aliases kv, and is empty for a tombstone.
func cutKeyAndDocument(kv pair) (Document, error) {
	key, _, err := cutRecord(kv.key)
	if err == nil {
		key, err = documentOf(key)
	}
	if err != nil {
		return Document{}, err
	}
	d, r := cutDocument(kv.value)
	return Document{key, d.document}, r.err()
}
