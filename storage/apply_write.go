package storage

import (
	"bytes"
	"slices"

	"vertebra/storage/record"
)

// comparePostings limits the comparisons made to find a record's unchanged postings. Above the limit, all postings are
// rewritten, which is slower but equivalent.
const comparePostings = 1024

// writeRecord writes a record version with its search document, postings, index queue entry and garbage marker.
func (a *applier) writeRecord(w *record.Write) error {
	h, err := a.head(w.Key, false)
	if err != nil {
		return err
	}
	if w.Version == 0 && h.version == 0 {
		h.touched = a.next.index // deleting an absent record is a no-op, but still conflicts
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
	// A reindexing release may derive different terms from the same document.
	same := (w.Reindexes == 0 || w.SameDocument != 0) &&
		isSearched(&next) && isSearched(h) && bytes.Equal(next.document, h.document)
	// Queue only changed documents. Most updates leave the document alone, and reindexing it on every replica would be
	// about a third of the cost of a write.
	switch {
	case w.Key.Table.FeedsRecallIndex() && h.version == 0:
		err = a.putQueued(queuedDeletion, w.Key, []byte{1})
	case w.Key.Table.FeedsRecallIndex():
		err = a.putQueued(queuedDeletion, w.Key, nil)
	case same, w.Key.Table.SkipsSearchIndex():
	case w.Version != 0 && len(w.Document) > 0:
		err = a.queueDocument(w, h)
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

// isSearched reports whether the version's document belongs in the search index.
func isSearched(h *head) bool {
	return h.flags&flagDocument != 0 && h.flags&flagPostingsOnly == 0
}

func writeFlags(w *record.Write, replaced *head) byte {
	var flags byte
	if w.KeepHistory {
		flags |= flagKeepHistory
	}
	if w.Inherited || w.Reindexes != 0 && replaced.flags&flagInherited != 0 {
		flags |= flagInherited
	}
	if w.Version == 0 {
		flags |= flagDeleted
	} else if w.Compressed {
		flags |= flagCompressed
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
		// Propagate the document tombstone. The version that first carried it may be collected while an older one is
		// retained as history, whose document would then reappear.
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

// setVersion writes a.value as the version of k at the current entry's index.
func (a *applier) setVersion(k record.Key) error {
	a.key = appendRecord(a.key[:0], k)
	a.written = append(a.written, a.shard.store.reads.version(a.key, a.next.index, a.value))
	a.shard.recent.add(a.written[len(a.written)-1].hash)
	a.key = appendVersion(a.key, a.next.index)
	return a.batch.Set(a.key, a.value, nil)
}

// writeDocument writes a version's search document and postings, unless it inherits them from the previous version.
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
	if len(d.document) > 0 {
		a.searched = append(a.searched, w)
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
	a.shard.lists.apply(ListChange{Subject: w.Key.Subject, Document: h.document, Left: true, index: a.next.index}, h.postings)
	a.shard.lists.apply(ListChange{Subject: w.Key.Subject, Document: d.document, index: a.next.index}, d.postings)
	return a.writePostings(w.Key, h.postings, d)
}

// writePostings writes the postings that are new in d and all its covering postings. Postings that covered the previous
// document but do not cover d lose their copy and become plain candidates.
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
		a.shard.gaps.applyPosting(a.shard.id, p, k, a.next.index)
		var cover []byte
		existed := compared && containsPosting(before, p)
		switch {
		case p.Covers:
			cover = a.value
		case existed:
			continue
		}
		err := a.setPosting(k, p, cover)
		if err == nil && !existed {
			err = a.addToDirectory(k, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *applier) setPosting(k record.Key, p record.Posting, cover []byte) error {
	a.key = appendPosting(a.key[:0], a.shard.id, p, k)
	return a.set(k.Subject, a.key, cover)
}

// containsPosting reports whether postings contains p, ignoring Covers.
func containsPosting(postings []record.Posting, p record.Posting) bool {
	for _, q := range postings {
		if q.Field == p.Field && bytes.Equal(q.Value, p.Value) {
			return true
		}
	}
	return false
}

// covers reports whether postings contains p as a covering posting.
func covers(postings []record.Posting, p record.Posting) bool {
	return slices.ContainsFunc(postings, func(q record.Posting) bool {
		return q.Covers && q.Field == p.Field && bytes.Equal(q.Value, p.Value)
	})
}

// loadDocument loads the search document of a head written before this batch.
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

// putOrdered appends a value to a key space ordered by log index. The subject is needed only for garbage and expiry
// markers.
func (a *applier) putOrdered(space byte, subject record.Subject, ordinal *uint32, value []byte) error {
	a.value = value
	a.key = appendIndexed(a.key[:0], space, a.shard.id, a.next.index, *ordinal)
	*ordinal++
	if space == spaceGarbage || space == spaceExpiry {
		return a.set(subject, a.key, a.value)
	}
	return a.batch.Set(a.key, a.value, nil)
}
