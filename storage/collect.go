package storage

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

const (
	// collectSteps bounds the work of one collect command, in versions looked at and
	// outcomes dropped. What is left is for the next one.
	collectSteps = 1024
	// outcomeLife is how long an outcome is kept, in microseconds of the shard's time.
	outcomeLife = 24 * 60 * 60 * 1_000_000
)

// collect raises the floor and drops what no read at or above it needs.
//
// Apply leaves a note for every version that it replaces, in log order, so
// collecting costs what there is to collect. A cursor over all records was the other
// way: it reads a million records to find the hundred that changed.
func (a *applier) collect(floor uint64) error {
	if a.next.Folding() {
		return nil
	}
	a.shard.releaseTaken()
	if err := a.closeIterator(); err != nil { // it would go on seeing what is dropped
		return err
	}
	a.next.floor = max(a.next.floor, min(floor, a.next.index))
	left := collectSteps
	for kv, err := range scan(a.reader, a.shard.notes(a.next.floor)) {
		if err != nil {
			return err
		}
		if left <= 0 {
			break
		}
		left--
		g, err := cutGarbage(kv.value)
		if err != nil {
			return err
		}
		if err := a.delete(g.key.Subject, kv.key); err != nil {
			return err
		}
		at, _, err := cutIndexed(kv.key)
		if err != nil {
			return err
		}
		if err := a.drop(g, at, &left); err != nil {
			return err
		}
		a.shard.collected.Store(at - 1)
	}
	return a.collectOutcomes(&left)
}

// notes are those up to a floor. Collection goes on where the last one ended: what that deleted stays in the way
// until the database has compacted it.
func (s *Shard) notes(floor uint64) span {
	return indexSpan(spaceGarbage, s.id, s.collected.Load(), floor)
}

// drop removes the version that was replaced, and what replaced it when that is a
// deletion with nothing left to hide.
func (a *applier) drop(g garbage, at uint64, left *int) error {
	if a.next.gave(g.key.Subject) {
		return nil // the shard that has the record now has the note too
	}
	if err := a.dropVersion(g.key, g.replaced, at, left); err != nil || !g.deletion {
		return err
	}
	older, err := a.upTo(g.key, at-1)
	if err != nil || older != 0 {
		return err
	}
	return a.dropVersion(g.key, at, 0, left)
}

// upTo returns the index of the newest version of a record at or below an index; 0 when there
// is none.
func (a *applier) upTo(k record.Key, index uint64) (at uint64, err error) {
	prefix := appendRecord(nil, k)
	s := within(prefix)
	s.low = appendVersion(slices.Clone(prefix), index)
	for kv, err := range scan(a.reader, s) {
		if err != nil {
			return 0, err
		}
		return versionOf(kv.key), nil
	}
	return 0, nil
}

// dropVersion removes one version, and its search record with the postings that no other one
// carries, unless a version that stays has it too: the next one, or one before that is kept as
// history. next is the index of the version that replaced it, 0 when there is none that may have
// the same search record.
func (a *applier) dropVersion(k record.Key, index, next uint64, left *int) error {
	key := appendVersion(appendRecord(nil, k), index)
	value, closer, err := a.reader.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil // a deletion that went with what it had deleted
	}
	if err != nil {
		return err
	}
	h, _, _, err := cutVersionValue(value)
	if err := errors.Join(err, closer.Close()); err != nil {
		return err
	}
	if err := a.batch.Delete(key, nil); err != nil {
		return err
	}
	if h.flags&(flagDocument|flagNoDocument) == 0 {
		return nil
	}
	document := documentKey(k)
	at, err := a.upTo(document, index)
	if err != nil || at == 0 {
		return err
	}
	if next != 0 {
		if of, err := a.upTo(document, next); err != nil || of == at {
			return err
		}
	}
	if at < index {
		if older, err := a.upTo(k, index-1); err != nil || older >= at {
			return err
		}
	}
	if err := a.dropPostings(k, at, left); err != nil {
		return err
	}
	return a.batch.Delete(appendVersion(appendRecord(nil, document), at), nil)
}

// dropPostings walks the search records of all versions until every posting of the
// one that goes was met in another: as a rule the next.
func (a *applier) dropPostings(k record.Key, index uint64, left *int) error {
	document := appendRecord(nil, documentKey(k))
	value, closer, err := a.reader.Get(appendVersion(bytes.Clone(document), index))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	d, err := cutDocumentValue(value)
	gone := clonedPostings(d.postings)
	if err := errors.Join(err, closer.Close()); err != nil || len(gone) == 0 {
		return err
	}
	for kv, err := range scan(a.reader, within(document)) {
		if err != nil {
			return err
		}
		if versionOf(kv.key) == index {
			continue
		}
		*left--
		d, err := cutDocumentValue(kv.value)
		if err != nil {
			return err
		}
		if gone = without(gone, d.postings); len(gone) == 0 {
			return nil
		}
	}
	for _, p := range gone {
		if err := a.delete(k.Subject, appendPosting(nil, a.shard.id, p, k)); err != nil {
			return err
		}
	}
	return nil
}

// without returns the postings that are not among the others.
func without(postings, others []record.Posting) []record.Posting {
	type posting struct {
		field uint16
		value string
	}
	have := make(map[posting]struct{}, len(others))
	for _, p := range others {
		have[posting{p.Field, string(p.Value)}] = struct{}{}
	}
	return slices.DeleteFunc(postings, func(p record.Posting) bool {
		_, ok := have[posting{p.Field, string(p.Value)}]
		return ok
	})
}

// collectOutcomes drops outcomes in the order in which they were written, which is
// the order of their times.
func (a *applier) collectOutcomes(left *int) error {
	for kv, err := range scan(a.reader, indexSpan(spaceExpiry, a.shard.id, a.shard.expired.Load(), a.next.floor)) {
		if err != nil || *left <= 0 {
			return err
		}
		*left--
		e, err := cutExpiry(kv.value)
		if err != nil {
			return err
		}
		if e.time > a.next.time-outcomeLife {
			return nil
		}
		index, _, err := cutIndexed(kv.key)
		if err != nil {
			return err
		}
		key := appendRecord(nil, outcomeKey(e.subject, e.request))
		delete(a.outcomes, string(key))
		if err = a.delete(e.subject, kv.key); err == nil && !a.next.gave(e.subject) {
			err = a.batch.Delete(appendVersion(key, index), nil)
		}
		if err != nil {
			return err
		}
		a.shard.expired.Store(index - 1)
	}
	return nil
}

// Collectable reports whether versions wait below the floor that a collect command
// left for the next one: it is bounded.
func (s *Shard) Collectable() (bool, error) {
	if b := s.Bounds(); b.Folding() || b.Into != 0 {
		return false, nil // no command would collect them now
	}
	for _, err := range scan(s.db, s.notes(s.Floor())) {
		return err == nil, err
	}
	return false, nil
}

// FloorAfter returns the lowest floor that lets so many more versions go; most, where that lets fewer go.
func (s *Shard) FloorAfter(versions int, most uint64) (uint64, error) {
	for kv, err := range scan(s.db, indexSpan(spaceGarbage, s.id, min(s.Floor(), most), most)) {
		if err != nil {
			return 0, err
		}
		if versions--; versions == 0 {
			at, _, err := cutIndexed(kv.key)
			return at, err
		}
	}
	return most, nil
}
