package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/blevesearch/bleve/v2/index/scorch"
	segments "github.com/blevesearch/scorch_segment_api/v2"

	"vertebra/index"
)

// checkEvery is the number of queued updates that a search scans between checks of its context.
const checkEvery = 1024

// Searcher is a snapshot of the index taken by Begin, plus all updates appended since. It serves one search on one
// goroutine and must be closed.
type Searcher struct {
	engine *Engine
	reader *scorch.IndexSnapshot
	done   *step
}

// Begin starts a search. The caller then opens views of the shards, appends any visible changes that the engine lacks,
// and calls Candidates. The bleve snapshot holds only changes that were visible before Begin, so it is never newer than
// the views. All later changes are in the queue.
func (e *Engine) Begin() (*Searcher, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.usable(); err != nil {
		return nil, err
	}
	// The lock prevents done from advancing, so any update missing from the reader comes after done.
	reader, err := e.bleve.Reader()
	if err != nil {
		return nil, err
	}
	return &Searcher{engine: e, reader: reader.(*scorch.IndexSnapshot), done: e.done}, nil
}

// Close releases the snapshot.
func (r *Searcher) Close() error { return r.reader.Close() }

// Segments returns the number of segments, each of which Candidates searches separately.
func (r *Searcher) Segments() int { return len(r.reader.Segments()) }

// Candidate is a document that may match.
type Candidate struct {
	Slot uint16
	ID   string
	// Certain reports that the document is known to match: the query is Certain and the document has no queued changes.
	Certain bool
}

// Candidates calls yield once for each document of q.Profile that may match q.Any, until yield returns false. It never
// omits a match, but may include stale, deleted or approximate ones. It does not call q.Check. It returns the context's
// error or a read error, which is [index.ErrDamaged] if a mapped page is unreadable.
func (r *Searcher) Candidates(ctx context.Context, q *index.Query, yield func(Candidate) bool) error {
	r.engine.counts.searches.Add(1)
	yielded := map[Candidate]bool{} // false if changed but not matching
	certain, mayMatch, matcher, passed := q.Certain, q.Prefilter(), q.Matcher(), 0
	for s := r.done.next.Load(); s != nil; s = s.next.Load() {
		certain = certain && s.wipe == nil
		for i := range s.updates {
			if passed++; passed%checkEvery == 0 && ctx.Err() != nil {
				return ctx.Err()
			}
			u := &s.updates[i]
			if u.Profile != q.Profile.Number {
				continue
			}
			c := Candidate{Slot: u.Slot, ID: u.ID}
			matches := u.SkipsStates || len(u.Document) > 0 && mayMatch(u.Document) && matcher.Matches(u.Document)
			if (matches || certain) && !yielded[c] {
				yielded[c] = matches
				if matches && !yield(c) {
					return nil
				}
			}
		}
	}
	conjunctions := requirementsOf(q)
	return r.engine.guarded(func() error {
		for _, segment := range r.reader.Segments() {
			if err := ctx.Err(); err != nil {
				return err
			}
			e, found := evaluation{segment: segment}, roaring.New()
			for _, needed := range conjunctions {
				meeting, err := e.evaluate(needed)
				if err != nil {
					return err
				}
				found.Or(meeting)
			}
			more := true
			err := eachDocument(segment, found, func(raw []byte) bool {
				slot, profile, id, ok := splitID(raw)
				if was, changed := yielded[Candidate{Slot: slot, ID: id}]; ok && profile == q.Profile.Number && !was {
					more = yield(Candidate{slot, id, certain && !changed})
				}
				return more
			})
			if !more || err != nil {
				return err
			}
		}
		return nil
	})
}

// fewTerms is the maximum number of terms for which a requirement's posting lists are opened up front, so that the
// shortest can go first. Wider requirements, such as date ranges, only filter the result of the others.
const fewTerms = 4

// evaluation intersects posting lists within one segment, rarest first. It operates directly on bleve's bitmaps, which
// is about four times faster than bleve's document-at-a-time queries.
type evaluation struct {
	segment    *scorch.SegmentSnapshot
	dictionary segments.TermDictionary
	// Reused across terms by narrow.
	list     segments.PostingsList
	iterator segments.PostingsIterator
}

// evaluate returns the live documents that meet all the requirements, which must be sorted by number of terms. With no
// requirements it returns every live document.
func (e *evaluation) evaluate(needed []requirement) (*roaring.Bitmap, error) {
	if len(needed) == 0 {
		return e.segment.DocNumbersLive(), nil
	}
	if e.dictionary == nil {
		dictionary, err := e.segment.Segment().Dictionary(termField)
		if err != nil {
			return nil, err
		}
		e.dictionary = dictionary
	}
	var few, wide []requirement
	for _, r := range needed {
		if len(r.lookups) == 0 && len(r.terms) > fewTerms {
			wide = append(wide, r)
		} else {
			few = append(few, r)
		}
	}
	if len(few) == 0 {
		few, wide = wide[:1], wide[1:]
	}
	found, err := e.intersect(few)
	for _, wide := range wide {
		if err != nil || found.IsEmpty() {
			return found, err
		}
		found, err = e.narrow(found, wide)
	}
	if deleted := e.segment.Deleted(); deleted != nil && err == nil {
		found.AndNot(deleted)
	}
	return found, err
}

// intersect returns the documents that meet all of the requirements, the rarest first.
func (e *evaluation) intersect(needed []requirement) (*roaring.Bitmap, error) {
	lists := make([]postings, 0, len(needed))
	for _, r := range needed {
		terms, ok, err := r.expand(e.dictionary)
		if err != nil {
			return roaring.New(), err
		}
		if !ok {
			continue // every document may meet it
		}
		var meeting postings
		for _, term := range terms {
			list, err := e.dictionary.PostingsList([]byte(term), nil, nil)
			if err != nil {
				return roaring.New(), err
			}
			if n := list.Count(); n > 0 {
				meeting.lists = append(meeting.lists, bitmapOf(list))
				meeting.count += n
			}
		}
		if meeting.count == 0 {
			return roaring.New(), nil
		}
		lists = append(lists, meeting)
	}
	if len(lists) == 0 {
		return e.segment.DocNumbersLive(), nil
	}
	slices.SortFunc(lists, func(a, b postings) int { return cmp.Compare(a.count, b.count) })
	found := roaring.FastOr(lists[0].lists...)
	for _, list := range lists[1:] {
		if found = list.within(found); found.IsEmpty() {
			break
		}
	}
	return found, nil
}

// narrow returns the documents in found that meet r. It reads one posting list at a time, reusing memory.
func (e *evaluation) narrow(found *roaring.Bitmap, r requirement) (*roaring.Bitmap, error) {
	kept := roaring.New()
	for _, term := range r.terms {
		list, err := e.dictionary.PostingsList([]byte(term), nil, e.list)
		if err != nil {
			return nil, err
		}
		e.list = list
		if list.Count() > 0 {
			e.iterator = list.Iterator(false, false, false, e.iterator)
			kept.Or(roaring.And(found, bitmapLeft(e.iterator)))
		}
	}
	return kept, nil
}

// postings are the posting lists of one requirement's terms.
type postings struct {
	lists []*roaring.Bitmap // read-only; backed by bleve's mapped files
	count uint64            // total size of lists
}

// bitmapOf returns a posting list as a read-only bitmap.
func bitmapOf(list segments.PostingsList) *roaring.Bitmap {
	return bitmapLeft(list.Iterator(false, false, false, nil))
}

// bitmapLeft returns an iterator's remaining documents as a bitmap, without copying if possible.
func bitmapLeft(iterator segments.PostingsIterator) *roaring.Bitmap {
	if direct, ok := iterator.(segments.OptimizablePostingsIterator); ok {
		if bitmap := direct.ActualBitmap(); bitmap != nil {
			return bitmap
		}
		if number, ok := direct.DocNum1Hit(); ok {
			return roaring.BitmapOf(uint32(number))
		}
	}
	bitmap := roaring.New()
	for {
		posting, err := iterator.Next()
		if err != nil || posting == nil {
			return bitmap
		}
		bitmap.Add(uint32(posting.Number()))
	}
}

// within returns the documents in set that are on any of the lists. Intersecting before taking the union keeps the work
// proportional to set.
func (p postings) within(set *roaring.Bitmap) *roaring.Bitmap {
	if len(p.lists) == 1 {
		return roaring.And(set, p.lists[0])
	}
	found := roaring.New()
	for _, list := range p.lists {
		found.Or(roaring.And(set, list))
	}
	return found
}
