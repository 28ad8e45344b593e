package storage

import (
	"errors"
	"slices"

	"vertebra/storage/record"
)

const (
	// collectSteps limits the versions examined and outcomes dropped by one collect command. The next command continues
	// the work.
	collectSteps = 1024
	// outcomeLife is how long an outcome is kept, in microseconds of the shard's time.
	outcomeLife = 24 * 60 * 60 * 1_000_000
)

// collect raises the floor and drops the versions that no read at or above it needs.
//
// Apply writes a garbage marker for every version that it replaces, in log order, so the cost of collection is
// proportional to the amount of garbage rather than to the size of the shard.
func (a *applier) collect(floor uint64) (err error) {
	if a.next.Folding() {
		return nil
	}
	a.shard.releaseAbsorbed()
	defer func() { err = errors.Join(err, a.closeIterator()) }() // it would still see the last dropped keys
	a.next.floor = max(a.next.floor, min(floor, a.next.index))
	left := collectSteps
	for kv, err := range scan(a.reader, a.shard.garbageSpan(a.next.floor)) {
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
		at, _, err := cutIndexed(kv.key)
		if err != nil {
			return err
		}
		done, err := a.drop(g, at, &left)
		if err != nil || !done {
			return err // the next command continues with the same marker
		}
		if err := a.delete(g.key.Subject, kv.key); err != nil {
			return err
		}
		a.shard.collected.Store(at - 1)
	}
	return a.collectOutcomes(&left)
}

// garbageSpan returns the span of garbage markers up to floor. It starts where the last collection ended, to avoid scanning
// tombstones that have not been compacted yet.
func (s *Shard) garbageSpan(floor uint64) span {
	return indexSpan(spaceGarbage, s.id, s.collected.Load(), floor)
}

// drop removes the versions that a marker stands for, and reports whether none remains.
func (a *applier) drop(g garbage, at uint64, left *int) (done bool, err error) {
	switch {
	case a.next.movedAway(g.key.Subject):
		return true, nil // the record's new shard has a copy of the marker
	case g.purge != 0:
		return a.purge(g, at, left)
	}
	return true, a.dropReplaced(g, at, left)
}

// dropReplaced removes a replaced version. If it was replaced by a deletion and no older version remains, the deletion
// is removed too.
func (a *applier) dropReplaced(g garbage, at uint64, left *int) error {
	if err := a.dropVersion(g.key, g.replaced, at, left); err != nil || !g.deletion {
		return err
	}
	older, err := a.upTo(g.key, at-1)
	if err != nil || older != 0 {
		return err
	}
	return a.dropVersion(g.key, at, 0, left)
}

// upTo returns the index of the newest version of a record at or below an index; 0 when there is none.
func (a *applier) upTo(k record.Key, index uint64) (at uint64, err error) {
	_, at, err = a.versionUpTo(k, index)
	return at, err
}

// versionUpTo is like upTo, and also returns the version's value, which is valid until the next call. All calls share
// one iterator, which uses the Bloom filters and keeps its blocks, because consecutive garbage is often adjacent.
func (a *applier) versionUpTo(k record.Key, index uint64) (value []byte, at uint64, err error) {
	it, err := a.iterator()
	if err != nil {
		return nil, 0, err
	}
	it.SetOptions(pointReads()) // makes it see the batch's latest deletions
	if !it.SeekPrefixGE(appendVersion(appendRecord(nil, k), index)) {
		return nil, 0, it.Error()
	}
	value, err = it.ValueAndErr()
	return value, versionOf(it.Key()), err
}

// dropVersion removes one version. It also removes the version's search document, and the postings that no other
// document lists, unless the next version or a retained older one shares the document. next is the index of the
// replacing version, or 0 if no later version can share it.
func (a *applier) dropVersion(k record.Key, index, next uint64, left *int) error {
	value, found, err := a.versionUpTo(k, index)
	if err != nil || found != index { // a deletion may have been removed with the version that it hid
		return err
	}
	h, _, _, err := cutVersionValue(value)
	if err != nil {
		return err
	}
	if err := a.batch.Delete(appendVersion(appendRecord(nil, k), index), nil); err != nil {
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

// dropPostings removes the postings listed only by the document at index. It stops scanning the record's other
// documents once they account for every posting, usually after the first.
func (a *applier) dropPostings(k record.Key, index uint64, left *int) error {
	document := appendRecord(nil, documentKey(k))
	value, found, err := a.versionUpTo(documentKey(k), index)
	if err != nil || found != index {
		return err
	}
	d, err := cutDocumentValue(value)
	gone := clonedPostings(d.postings)
	if err != nil || len(gone) == 0 {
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
		err := errors.Join(a.delete(k.Subject, appendPosting(nil, a.shard.id, p, k)), a.removeFromDirectory(k, p))
		if err != nil {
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

// collectOutcomes drops expired outcomes in log order, which is also expiry order.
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
		if err = a.delete(e.subject, kv.key); err == nil && !a.next.movedAway(e.subject) {
			err = a.batch.Delete(appendVersion(key, index), nil)
		}
		if err != nil {
			return err
		}
		a.shard.expired.Store(index - 1)
	}
	return nil
}

// Collectable reports whether garbage remains below the floor because the last collect command reached its work limit.
func (s *Shard) Collectable() (bool, error) {
	if b := s.Bounds(); b.Folding() || b.MergeTarget != 0 {
		return false, nil // collection is suspended during a merge
	}
	return s.HasGarbage(s.Floor())
}

// HasGarbage reports whether a version that was replaced or purged at or below a log index has yet to be collected.
func (s *Shard) HasGarbage(upTo uint64) (bool, error) {
	if upTo <= s.collected.Load() {
		return false, nil
	}
	for _, err := range scan(s.db, s.garbageSpan(upTo)) {
		return err == nil, err
	}
	return false, nil
}

// FloorAfter returns the lowest floor that makes the given number of additional versions collectable, capped at most.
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
