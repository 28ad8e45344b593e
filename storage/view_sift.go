package storage

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
)

// Sketch is a fixed-size summary of a search document. Package storage does not interpret it.
type Sketch = [4]uint64

// Summariser reduces a document to what the store caches of it. Its functions must be pure and fast, and the same for
// every sieve on one field, because the store retains them and their results.
type Summariser struct {
	Sketch func(document []byte) Sketch
	// If set, AppendExcerpt appends a small part of a document, or nothing.
	AppendExcerpt func(b, document []byte) []byte
}

// Sieve selects documents by their sketches and excerpts.
type Sieve struct {
	Summariser
	// MayMatch reports whether a document with the sketch is a candidate. It must not retain or modify the sketch.
	MayMatch func(*Sketch) bool
	// If set, MayMatchExcerpt tests the excerpt, if there is one, of a document that MayMatch has accepted.
	MayMatchExcerpt func(excerpt []byte) bool
	// Prefilter decides instead of MayMatch if the document itself is at hand. It can be faster than making a sketch.
	Prefilter func(document []byte) bool
	// Progress is called regularly with the number of postings read and of cached sketches tested since its last call.
	// It may block. An error from it ends the iteration.
	Progress func(postings, cached int) error
}

// Sieve.Progress is called after at most this many postings or cached sketches.
const postingsPerStep, sketchesPerStep = 256, 8192

// Sift yields the records whose visible version has a covering posting with the given value and a document that passes
// the sieve. It may also yield other records, and the same record more than once, in no particular order. It is much
// faster than Postings if many records share the value and few pass.
func (v *View) Sift(field uint16, value []byte, sieve Sieve) iter.Seq2[Posting, error] {
	return func(yield func(Posting, error) bool) {
		if err := v.open(); err != nil || v.outgrown {
			yield(Posting{}, cmp.Or(err, errReshaped))
			return
		}
		s := sifter{Sieve: sieve, view: v, key: runKey{v.shard, field, string(value)}, value: value, yield: yield}
		var err error
		rows, found, unfilled := v.shard.store.sketches.find(s.key, v)
		v.shard.store.sketches.countLookUp(found)
		switch {
		case found:
			err = s.testCached(rows)
		case v.bounds.MigratingKeys():
			err = s.scanMigrating()
		default:
			err = s.scan(unfilled)
		}
		if err != nil {
			yield(Posting{}, err)
		}
	}
}

// sifter holds the state of one call of Sift. Its methods return nil once yield has returned false.
type sifter struct {
	Sieve
	view  *View
	key   runKey
	value []byte
	yield func(Posting, error) bool
}

// emit yields a candidate and reports whether to continue.
func (s *sifter) emit(owner, document []byte) bool {
	key, err := cutPostingOwner(owner)
	return s.yield(Posting{Value: s.value, Key: key, Document: document}, err) && err == nil
}

// testCached yields the cached rows that pass.
func (s *sifter) testCached(rows sketchRows) error {
	for from := 0; from < len(rows.sketches); from += sketchesPerStep {
		step := rows.sketches[from:min(from+sketchesPerStep, len(rows.sketches))]
		if err := s.Progress(0, len(step)); err != nil {
			return err
		}
		for i := range step {
			if !s.MayMatch(&step[i]) {
				continue
			}
			excerpt, owner := rows.excerptAndOwner(from + i)
			if (len(excerpt) == 0 || s.MayMatchExcerpt == nil || s.MayMatchExcerpt(excerpt)) && !s.emit(owner, nil) {
				return nil
			}
		}
	}
	return nil
}

// scanMigrating reads the run during a split or merge, when some postings are under another shard's ID or belong to it.
func (s *sifter) scanMigrating() error {
	for p, err := range s.view.Postings(s.key.field, s.value, slices.Concat(s.value, []byte{0})) {
		if err := cmp.Or(err, s.Progress(1, 0)); err != nil {
			return err
		}
		if (p.Document == nil || s.Prefilter(p.Document)) && !s.yield(p, nil) {
			break
		}
	}
	return nil
}

// scan reads the run, decoding only the keys that pass. It then fills the given run, or registers one if that is nil.
func (s *sifter) scan(unfilled *cachedRun) error {
	v, cache := s.view, s.view.shard.store.sketches
	it, err := v.takePostingIterator()
	if err != nil {
		return err
	}
	defer v.returnPostingIterator(it)
	var rows sketchRows
	prefix, count := appendPostingValue(nil, v.shard.id, s.key.field, s.value), 0
	for ok := it.SeekGE(prefix); ok && bytes.HasPrefix(it.Key(), prefix); ok = it.Next() {
		cover, err := it.ValueAndErr()
		if count++; err == nil && count%postingsPerStep == 0 {
			err = s.Progress(postingsPerStep, 0)
		}
		if err != nil {
			return err
		}
		// Without a cover, or with a newer one, the visible document is unknown and the record is a candidate.
		owner, visible := it.Key()[len(prefix):], []byte(nil)
		if since, document := splitCover(cover); document != nil {
			if unfilled != nil && cache.fits(&rows) {
				rows.add(s.Summariser, document, owner)
			}
			if since <= v.at {
				visible = document
			}
		}
		if (visible == nil || s.Prefilter(visible)) && !s.emit(owner, visible) {
			return nil
		}
	}
	if err := cmp.Or(it.Error(), s.Progress(count%postingsPerStep, 0)); err != nil {
		return err
	}
	if unfilled == nil {
		cache.register(s.key, count, s.Summariser)
		return nil
	}
	return v.fillRun(unfilled, rows)
}

// fillRun completes a registered run with the rows of a whole scan by the view.
func (v *View) fillRun(unfilled *cachedRun, rows sketchRows) error {
	cache := v.shard.store.sketches
	// The rows describe the newest state in the iterator, which may be ahead of the view's index and bounds.
	state, found, err := v.newestState()
	if found && state.Generation == v.bounds.Generation && !state.MigratingKeys() && cache.fits(&rows) {
		cache.fill(unfilled, rows, state)
	}
	return err
}

// newestState returns the shard's metadata as of the creation of the view's iterator.
func (v *View) newestState() (state shardMeta, found bool, err error) {
	if !v.it.SeekPrefixGE(appendSpace(nil, spaceState, v.shard.id)) {
		return state, false, v.it.Error()
	}
	value, err := v.it.ValueAndErr()
	if err == nil {
		state, err = decodeShardMeta(value)
	}
	return state, err == nil, err
}
