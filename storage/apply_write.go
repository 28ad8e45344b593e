package storage

import (
	"bytes"
	"slices"

	"vertebra/storage/record"
)

// comparePostings bounds the work of finding out which postings a record had
// already. Over it all are written again, which is only slower.
const comparePostings = 1024

// writeRecord writes one version of a record and all that goes with it.
func (a *applier) writeRecord(w *record.Write) error {
	h, err := a.head(w.Key, false)
	if err != nil {
		return err
	}
	if w.Version == 0 && h.version == 0 {
		h.touched = a.next.index // deleting what is absent changes nothing, and happened
		return nil
	}
	next := head{index: a.next.index, touched: a.next.index, loaded: true}
	next.versionHeader = versionHeader{flags: writeFlags(w, h), version: w.Version, time: a.next.time}
	if w.Reindexes != 0 {
		next.time = h.time
	}
	if err := a.putVersion(w.Key, next.versionHeader, w.Attributes, w.Body); err != nil {
		return err
	}
	if err := a.writeDocument(w, h, &next); err != nil {
		return err
	}
	// A build that reindexes may have other terms for the same document.
	same := w.Reindexes == 0 && isSearched(&next) && isSearched(h) && bytes.Equal(next.document, h.document)
	// The search index is told of changes alone: a third of the cost of a write was indexing again, at
	// every replica, what most changes to a record leave alone.
	switch {
	case w.Key.Table.IsRecalled() && h.version == 0:
		err = a.putQueued(queuedDeletion, w.Key, []byte{1})
	case w.Key.Table.IsRecalled():
		err = a.putQueued(queuedDeletion, w.Key, nil)
	case same:
	case w.Version != 0 && len(w.Document) > 0:
		err = a.putQueued(queuedDocument, w.Key, w.Document)
	case isSearched(h):
		err = a.putQueued(queuedDeletion, w.Key, nil)
	}
	if err != nil {
		return err
	}
	if h.index != 0 && !w.KeepHistory {
		g := garbage{key: w.Key, replaced: h.index, deletion: w.Version == 0}
		if err := a.putOrdered(spaceGarbage, w.Key.Subject, &a.replaced, g.append(a.value[:0])); err != nil {
			return err
		}
	}
	*h = next
	return nil
}

// isSearched reports whether the search index has, or is to have, a version's document.
func isSearched(h *head) bool {
	return h.flags&flagDocument != 0 && h.flags&flagPostingsOnly == 0
}

func writeFlags(w *record.Write, replaced *head) byte {
	var flags byte
	if w.KeepHistory {
		flags |= flagKeepHistory
	}
	if w.Version == 0 {
		flags |= flagDeleted
	}
	switch {
	case w.SameDocument != 0 && w.Version != 0 && replaced.flags&flagDocument != 0:
		flags |= flagSameDocument | replaced.flags&(flagDocument|flagPostingsOnly)
	case w.Version != 0 && (len(w.Document) > 0 || len(w.Postings) > 0):
		flags |= flagDocument
		if len(w.Document) == 0 {
			flags |= flagPostingsOnly
		}
	case replaced.flags&(flagDocument|flagNoDocument) != 0:
		// Handed on: the version that said so first may be collected while a version before
		// it is kept as history, whose search record would then come up again.
		flags |= flagNoDocument
	}
	return flags
}

func (a *applier) putVersion(k record.Key, h versionHeader, attributes, body []byte) error {
	if h.deleted() {
		attributes, body = nil, nil
	}
	a.value = appendVersionValue(a.value[:0], h, attributes, body)
	return a.setVersion(k)
}

// setVersion writes a.value as the version of a record that the entry makes.
func (a *applier) setVersion(k record.Key) error {
	a.key = appendRecord(a.key[:0], k)
	a.written = append(a.written, a.shard.store.reads.version(a.key, a.next.index, a.value))
	a.shard.recent.add(a.written[len(a.written)-1].hash)
	a.key = appendVersion(a.key, a.next.index)
	return a.batch.Set(a.key, a.value, nil)
}

// writeDocument writes the search record of a version with its postings; nothing where it has
// that of the version before.
func (a *applier) writeDocument(w *record.Write, h, next *head) error {
	if next.flags&(flagDocument|flagNoDocument) == 0 {
		return nil
	}
	if next.flags&flagSameDocument != 0 {
		next.loaded, next.encoded, next.document, next.postings = h.loaded, h.encoded, h.document, h.postings
		return nil
	}
	d := documentValue{}
	if next.flags&flagDocument != 0 {
		d = documentValue{version: w.Version, document: w.Document, postings: w.Postings}
		next.document, next.postings = w.Document, w.Postings
	}
	if err := a.loadDocument(w.Key, h); err != nil {
		return err
	}
	a.value = appendDocumentValue(a.value[:0], d)
	if err := a.setVersion(documentKey(w.Key)); err != nil {
		return err
	}
	if next.flags&flagDocument != 0 {
		next.encoded = string(a.value)
	}
	return a.writePostings(w.Key, h.postings, d)
}

// writePostings writes the postings of a search record that the one before did not have, and
// those that cover. What covered the one before, and does not this one, is a candidate from now on.
func (a *applier) writePostings(k record.Key, before []record.Posting, d documentValue) error {
	compared := len(before)*len(d.postings) <= comparePostings
	for _, p := range before {
		if !p.Covers || compared && covers(d.postings, p) {
			continue
		}
		if err := a.setPosting(k, p, nil); err != nil {
			return err
		}
	}
	a.value = d.appendCover(a.value[:0], a.next.index)
	for _, p := range d.postings {
		var cover []byte
		switch {
		case p.Covers:
			cover = a.value
		case compared && carries(before, p):
			continue
		}
		if err := a.setPosting(k, p, cover); err != nil {
			return err
		}
	}
	return nil
}

func (a *applier) setPosting(k record.Key, p record.Posting, cover []byte) error {
	a.key = appendPosting(a.key[:0], a.shard.id, p, k)
	return a.set(k.Subject, a.key, cover)
}

// carries reports whether a posting is among others, whatever they cover.
func carries(postings []record.Posting, p record.Posting) bool {
	for _, q := range postings {
		if q.Field == p.Field && bytes.Equal(q.Value, p.Value) {
			return true
		}
	}
	return false
}

// covers reports whether a posting is among others and covers there.
func covers(postings []record.Posting, p record.Posting) bool {
	return slices.ContainsFunc(postings, func(q record.Posting) bool {
		return q.Covers && q.Field == p.Field && bytes.Equal(q.Value, p.Value)
	})
}

// loadDocument reads the search record of a head that is not of this batch.
func (a *applier) loadDocument(k record.Key, h *head) error {
	if h.loaded || h.flags&flagDocument == 0 {
		return nil
	}
	if h.encoded != "" {
		d, err := cutDocumentValue([]byte(h.encoded))
		h.document, h.postings, h.loaded = d.document, d.postings, true
		return err
	}
	it, err := a.iterator()
	if err != nil {
		return err
	}
	d, at, err := seekDocument(it, k, h.index)
	if err != nil || at == 0 {
		return err
	}
	h.document, h.postings, h.loaded = cloned(d.document), clonedPostings(d.postings), true
	return nil
}

func clonedPostings(postings []record.Posting) []record.Posting {
	out := make([]record.Posting, len(postings))
	for i, p := range postings {
		out[i] = record.Posting{Field: p.Field, Value: cloned(p.Value), Covers: p.Covers}
	}
	return out
}

// putOrdered writes a value into one of the spaces in log order. The subject is that of a note for collection.
func (a *applier) putOrdered(space byte, subject record.Subject, ordinal *uint32, value []byte) error {
	a.value = value
	a.key = appendIndexed(a.key[:0], space, a.shard.id, a.next.index, *ordinal)
	*ordinal++
	if space == spaceGarbage || space == spaceExpiry {
		return a.set(subject, a.key, a.value)
	}
	return a.batch.Set(a.key, a.value, nil)
}
