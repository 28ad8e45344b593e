package index

import (
	"cmp"
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/blevesearch/bleve/v2/index/scorch"
	segments "github.com/blevesearch/scorch_segment_api/v2"
)

// checkEvery is after how many updates of the queue a search looks at its context.
const checkEvery = 1024

// Reading is the index as it was when Begin was called, and everything appended since. It is for one search and one goroutine;
// Close it.
type Reading struct {
	engine *Engine
	reader *scorch.IndexSnapshot
	done   *step
}

// Begin starts a search. The caller then opens views of the shards, appends what they show and the engine lacks, and calls
// Candidates. What bleve has here was visible before Begin, so it is not newer than the views; all else is in the queue.
func (e *Engine) Begin() (*Reading, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.usable(); err != nil {
		return nil, err
	}
	// Under the lock no batch can leave the queue between the two, so what is not in the reader is behind done.
	reader, err := e.index.Reader()
	if err != nil {
		return nil, err
	}
	return &Reading{engine: e, reader: reader.(*scorch.IndexSnapshot), done: e.done}, nil
}

// Close releases what the reading held.
func (r *Reading) Close() error { return r.reader.Close() }

// Candidate is a document that may match.
type Candidate struct {
	Slot uint16
	ID   string
	// Certain: the query is Certain, and the document has not changed since bleve got it. So it matches.
	Certain bool
}

// Candidates calls yield, once for each, with the documents of q.Profile that may match some conjunction of q.Any, until it
// returns false. No document that matches is missing; some that do not are among them: stale ones, deleted ones, near ones. It does
// not call q.Check. Errors are the context's, and bleve's when its files cannot be read; ErrDamaged when a page of them cannot.
func (r *Reading) Candidates(ctx context.Context, q *Query, yield func(Candidate) bool) error {
	r.engine.counts.searches.Add(1)
	yielded := map[Candidate]bool{} // false: it has changed, and did not match
	certain, matcher, passed := q.Certain, q.Matcher(), 0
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
			c, matches := Candidate{Slot: u.Slot, ID: u.ID}, u.Skips || len(u.Document) > 0 && matcher.Matches(u.Document)
			if (matches || certain) && !yielded[c] {
				if yielded[c] = matches; matches && !yield(c) {
					return nil
				}
			}
		}
	}
	conjunctions := make([][]requirement, len(q.Any))
	for i, all := range q.Any {
		conjunctions[i] = q.Profile.requirements(all)
	}
	return r.engine.guarded(func() error {
		for _, segment := range r.reader.Segments() {
			if err := ctx.Err(); err != nil {
				return err
			}
			e, found := evaluation{segment: segment}, roaring.New()
			for _, needed := range conjunctions {
				meeting, err := e.meeting(needed)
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

// fewTerms is up to how many terms a requirement's posting lists are all opened at
// once, to begin with the shortest. Wider ones, such as date ranges, are only held
// against what the others left.
const fewTerms = 4

// evaluation intersects posting lists within one segment. It works on bleve's
// bitmaps themselves, the rarest requirement first: bleve's own query objects
// merge iterators document by document and took four times as long.
type evaluation struct {
	segment    *scorch.SegmentSnapshot
	dictionary segments.TermDictionary
	// Used again from term to term by narrow.
	list     segments.PostingsList
	iterator segments.PostingsIterator
}

// meeting returns the live documents that meet all requirements, which come with
// the fewest terms first; every live document when there are none.
func (e *evaluation) meeting(needed []requirement) (*roaring.Bitmap, error) {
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
		terms, ok, err := r.found(e.dictionary)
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

// narrow returns those of found that meet r, one posting list at a time, in memory
// that is used again.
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
	lists []*roaring.Bitmap // not to be changed: they lie in bleve's files
	count uint64            // their sizes together
}

// bitmapOf returns a posting list as a bitmap, which is not to be changed.
func bitmapOf(list segments.PostingsList) *roaring.Bitmap {
	return bitmapLeft(list.Iterator(false, false, false, nil))
}

// bitmapLeft returns what is left of an iterator as a bitmap, without a copy where
// bleve has it as one.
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

// within returns those of set that are on any of the lists. Intersecting first keeps
// the work as small as set is, however long the lists.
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
