package requests

import (
	"slices"

	"vertebra/storage"
	"vertebra/storage/record"
)

// shareDocuments replaces each unchanged search record in m with a reference to the stored one. Most patient updates
// change no searchable field, and the search record and its postings would be about half of the bytes written.
//
// The reference is valid only if the record does not change before m is applied, so only records in the read set
// qualify. The writes are copied first, since the transaction function may have retained them.
func (v *View) shareDocuments(m *record.Mutation) error {
	state, here := v.Reading.(*storage.View)
	if !here {
		return nil
	}
	shared := false
	for i := range m.Writes {
		w := &m.Writes[i]
		if w.Version == 0 || w.Reindexes != 0 || len(w.Document) == 0 || !replaces(m.Reads, w.Key) {
			continue
		}
		same, err := state.SameDocument(w.Key, w.Document, w.Postings)
		if err != nil {
			return v.readError(err)
		}
		if same == 0 {
			continue
		}
		if !shared {
			m.Writes, shared = slices.Clone(m.Writes), true
			w = &m.Writes[i]
		}
		w.SameDocument, w.Document, w.Postings = same, nil, nil
	}
	return nil
}

// replaces reports whether reads contains an existing version of key.
func replaces(reads []record.Read, key record.Key) bool {
	return slices.ContainsFunc(reads, func(r record.Read) bool { return r.Version != 0 && r.Key == key })
}
