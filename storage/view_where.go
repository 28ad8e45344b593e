package storage

import (
	"bytes"
	"iter"

	"vertebra/storage/record"
)

// ValueTest reports whether a posting's value is wanted. It must not retain the value.
type ValueTest func(value []byte) (bool, error)

// PostingsWhere is like Postings, but yields only the postings whose values pass a test. That is much faster if few do. An
// error from the test ends the iteration.
func (v *View) PostingsWhere(field uint16, low, high []byte, test ValueTest) iter.Seq2[Posting, error] {
	return func(yield func(Posting, error) bool) {
		f := postingFilter{view: v, span: valueSpan(v.shard.id, field, low, high), test: test, yield: yield}
		isCached := record.HasCachedLists(field) && isWholeList(low, high) && !v.bounds.MigratingKeys()
		if !isCached || v.open() != nil || v.outgrown { // the scan reports an error
			f.scan(nil)
			return
		}
		f.readList(runKey{v.shard, field, string(low)})
	}
}

// listOf returns a posting's value up to and including the first zero byte, or nothing.
func listOf(value []byte) []byte { return value[:bytes.IndexByte(value, 0)+1] }

// isWholeList reports whether a range of values is exactly one list.
func isWholeList(low, high []byte) bool {
	last := len(low) - 1
	if last < 0 || len(listOf(low)) != len(low) || len(high) != len(low) {
		return false
	}
	return bytes.Equal(low[:last], high[:last]) && high[last] == 1
}

// postingFilter holds the state of one call of PostingsWhere.
type postingFilter struct {
	view  *View
	span  span
	test  ValueTest
	yield func(Posting, error) bool
}

// readList filters a list through the sketch cache, whose rows then have the postings' values as their excerpts.
func (f *postingFilter) readList(key runKey) {
	cache := f.view.shard.store.sketches
	rows, found, unfilled := cache.find(key, f.view)
	switch {
	case found:
		f.testCached(rows)
	case unfilled == nil:
		count, _ := f.scan(nil)
		cache.register(key, count, Summariser{})
	default:
		rows = sketchRows{}
		if count, whole := f.scan(&rows); !whole || count != len(rows.ends) {
			return
		}
		if err := f.view.fillRun(unfilled, rows); err != nil {
			f.yield(Posting{}, err)
		}
	}
}

// testCached yields the cached rows that pass.
func (f *postingFilter) testCached(rows sketchRows) {
	for i := range rows.ends {
		value, owner := rows.excerptAndOwner(i)
		passes, err := f.test(value)
		if err != nil {
			f.yield(Posting{}, err)
			return
		}
		if !passes {
			continue
		}
		key, err := cutPostingOwner(owner)
		if !f.yield(Posting{Value: value, Key: key}, err) || err != nil {
			return
		}
	}
}

// scan reads the postings, and decodes only those that pass. It returns their number, and whether it has reached the end.
// If rows is set, it receives those that it can hold.
func (f *postingFilter) scan(rows *sketchRows) (count int, whole bool) {
	v, value := f.view, make([]byte, 0, 32)
	whole = true
	fail := func(_ Posting, err error) bool {
		whole = false
		f.yield(Posting{}, err)
		return false
	}
	v.visitPostings(f.span, fail, func(it iterator) bool {
		if v.hasMovedAway(it) {
			return true
		}
		var owner []byte
		var err error
		value, owner, err = appendCutPart(value[:0], it.Key()[postingHeader:])
		if err != nil {
			return fail(Posting{}, err)
		}
		count++
		if rows != nil && v.shard.store.sketches.fits(rows) {
			rows.addValue(value, owner)
		}
		passes, err := f.test(value)
		if err != nil {
			return fail(Posting{}, err)
		}
		whole = !passes || v.yieldPosting(it, f.yield)
		return whole
	})
	return count, whole
}
