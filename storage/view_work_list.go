package storage

import (
	"bytes"
	"cmp"

	"github.com/cockroachdb/pebble/v2"
)

// workListScan scans the postings of a work list. It skips the view's gaps, and adds those that it finds to the shard's
// postingGaps. It yields the outdated postings that it has to read, so that the caller's limits bound its work.
type workListScan struct {
	view *View
	it   iterator
	// The current run of outdated postings begins at the key start, where the iterator had taken startSteps steps. It
	// includes the given number of known gaps, which have saved savedSteps.
	start                        []byte
	startSteps, gaps, savedSteps int
}

// workList is like postings for a work list (see record.IsWorkList). It returns the number of iterator steps.
func (v *View) workList(s span, yield func(Posting, error) bool) (steps int) {
	if bytes.Compare(s.low, s.high) >= 0 {
		return 0
	}
	if err := v.open(); err != nil || v.outgrown {
		yield(Posting{}, cmp.Or(err, errReshaped))
		return 0
	}
	it, err := v.clone(s)
	if err != nil {
		yield(Posting{}, err)
		return 0
	}
	defer closeIterator(it, v.timer) // any error has been yielded
	w := workListScan{view: v, it: it, start: bytes.Clone(s.low)}
	for _, g := range v.gaps[v.gaps.search(s.low):] {
		if bytes.Compare(g.low, s.high) >= 0 {
			break
		}
		if g.since > v.at {
			continue
		}
		if !w.read(span{s.low, g.low}, yield) {
			return w.steps()
		}
		s.low, w.gaps, w.savedSteps = g.high, w.gaps+1, w.savedSteps+g.cost
	}
	if w.read(s, yield) {
		w.endRun(s.high)
	}
	return w.steps()
}

// read yields the postings between two gaps, and reports whether to continue.
func (w *workListScan) read(s span, yield func(Posting, error) bool) bool {
	if bytes.Compare(s.low, s.high) >= 0 {
		return true
	}
	w.it.SetBounds(s.low, s.high) // otherwise the last step would cross the next gap's tombstones
	for ok := w.it.First(); ok; ok = w.it.Next() {
		p, current, err := w.posting()
		if !yield(p, err) || err != nil {
			w.endRun(w.it.Key())
			return false
		}
		if current {
			w.endRun(w.it.Key())
		}
	}
	if err := w.it.Error(); err != nil {
		yield(Posting{}, err)
		return false
	}
	return true
}

// posting returns the iterator's posting, and reports whether the record's visible version has it. If so, the posting
// includes the document, which may be empty but is not nil.
func (w *workListScan) posting() (p Posting, current bool, err error) {
	field, p, err := cutPosting(w.it.Key())
	if err != nil {
		return p, false, err
	}
	cover, err := w.it.ValueAndErr()
	if p.Document = cutCover(cover, w.view.at); err != nil || p.Document != nil {
		return p, true, err
	}
	p.Document, err = w.view.documentWith(p.Key, field, p.Value)
	return p, p.Document != nil, err
}

// endRun ends the current run before the key end, and starts another after it. It caches the run if that will save
// enough steps, or a seek between two gaps.
func (w *workListScan) endRun(end []byte) {
	steps := w.steps()
	if cost := steps - w.startSteps; cost >= minPostingGapCost || w.gaps > 1 {
		found := gap{low: bytes.Clone(w.start), high: bytes.Clone(end), since: w.view.at, cost: cost + w.savedSteps}
		w.view.shard.gaps.add(found, w.view.epoch)
	}
	w.start, w.startSteps, w.gaps, w.savedSteps = appendPostingSuccessor(w.start[:0], end), steps, 0, 0
}

// steps returns the number of keys that the iterator has stepped over, including tombstones.
func (w *workListScan) steps() int { return w.it.Stats().ForwardStepCount[pebble.InternalIterCall] }
