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

// Documents yields copies of the search documents of a table's records in one slot. It does not read the records.
func (v *View) Documents(table record.Table, slot record.Slot) iter.Seq2[Document, error] {
	return func(yield func(Document, error) bool) {
		if !v.bounds.Owns(slot) {
			return
		}
		for kv, err := range v.visible(within(appendSlotTable(nil, slot, record.Documents)), nil) {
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
