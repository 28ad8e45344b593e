package shard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// search holds the state of one attempt at a local search. It takes its candidates from scans and open, or from sieve.
type search struct {
	ctx      context.Context
	query    *index.Query
	ticket   *searchTicket
	views    []*storage.View
	group    *storage.ViewGroup // the owner of views, or nil if they were opened one by one
	scans    []index.Scan
	holders  []storage.Holders // parallel to scans, or empty if every shard must be visited
	open     *index.Query      // the part that needs the index, or nil
	sieve    *storage.Sieve
	reading  *index.Searcher
	recalled map[record.Table]func(record.Record) index.Document
	owners   map[record.Subject]*storage.View // subjects awaiting Query.SubjectCheck
	matcher  *index.Matcher
	Matches  map[string]float64
	Passed   int                     // postings scanned
	looked   int                     // candidates examined
	done     map[record.Key]struct{} // the first candidates, up to maxDone
	// If next is set, the attempt ends with errWide after enough candidates, and next returns the attempt to make instead.
	enough int
	next   func() *search
}

// maxDone is the number of candidates remembered for deduplication across scans. Searches with more candidates rarely
// see duplicates.
const maxDone = 64

// WideFrom is the number of posting-list candidates after which a search switches to index.Query.Narrow, which costs
// about as much as examining that many. A name with a birth date has a few candidates, whereas Smith alone has a hundred
// thousand.
const WideFrom = 500

// siftFrom is like WideFrom for the switch to index.Query.Sieve. The postings of a birth date in a national population
// fill about this many blocks, and each candidate's document is in a block of its own.
const siftFrom = 32

// detourLimit is the number of candidates that a search examines in the scans of index.Query.Alternative.
const detourLimit = 20 * WideFrom

// errWide means that an attempt has too many candidates, and that search.next should be used.
var errWide = errors.New("cluster: the search is wide")

// newAttempt returns a search without a source of candidates.
func newAttempt(ctx context.Context, q *index.Query) *search {
	return &search{ctx: ctx, query: q, matcher: q.Matcher(), Matches: map[string]float64{}, done: map[record.Key]struct{}{}}
}

// NewSearch divides a query into posting-list scans and conjunctions for the search index. whole and reindexed are the
// results of Jobs.HasAllTerms and Jobs.IsReindexed for the shards to be searched.
func NewSearch(ctx context.Context, q *index.Query, whole, reindexed bool) *search {
	profile := q.Profile
	if !whole {
		profile = profile.WithoutAdded()
	}
	scans, open := q.Plan(whole)
	canSift, canNarrow := reindexed && q.Sieve != nil && q.Sieve.Value != "", reindexed && len(q.Narrow) > 0
	switch {
	case canSift && slices.ContainsFunc(scans, func(s index.Scan) bool { return s.Field == q.Sieve.Field }):
		return newSiftingSearch(ctx, q)
	case canNarrow && len(open) > 0:
		return newNarrowSearch(ctx, q)
	}
	s := newScanningSearch(ctx, q, scans)
	switch {
	case canSift:
		s.enough, s.next = siftFrom, func() *search { return newSiftingSearch(ctx, q) }
	case canNarrow:
		s.enough, s.next = WideFrom, func() *search { return newNarrowSearch(ctx, q) }
	case len(open) == 0:
		s.allowDetour(q.Alternative(scans, whole))
	}
	if len(open) > 0 {
		s.open = &index.Query{Profile: profile, Any: open, Limit: q.Limit, Certain: q.Certain}
	}
	return s
}

// newScanningSearch takes its candidates from postings.
func newScanningSearch(ctx context.Context, q *index.Query, scans []index.Scan) *search {
	// Scan in key order, because forward seeks are cheaper.
	slices.SortFunc(scans, func(a, b index.Scan) int {
		return cmp.Or(cmp.Compare(a.Field, b.Field), bytes.Compare(a.Low, b.Low))
	})
	s := newAttempt(ctx, q)
	s.scans = scans
	return s
}

// allowDetour lets a wide search try other scans, if there are any, and return to its own if those are wide too. A rare
// name in a practice of 50,000 is found sooner by the name, and a common one by the practice.
func (s *search) allowDetour(other []index.Scan) {
	if other == nil {
		return
	}
	s.enough, s.next = WideFrom, func() *search {
		detour := newScanningSearch(s.ctx, s.query, other)
		detour.enough, detour.next = detourLimit, func() *search { return newScanningSearch(s.ctx, s.query, s.scans) }
		return detour
	}
}

// newNarrowSearch sends the whole query to the search index, which can intersect any terms.
func newNarrowSearch(ctx context.Context, q *index.Query) *search {
	s := newAttempt(ctx, q)
	s.open = &index.Query{Profile: q.Profile, Any: q.Narrow, Sieve: q.Sieve, Limit: q.Limit}
	return s
}

// newSiftingSearch tests the sketch of every document that has the value of the query's sieve.
func newSiftingSearch(ctx context.Context, q *index.Query) *search {
	s := newAttempt(ctx, q)
	progress := func(postings, cached int) error {
		if postings > 0 {
			return s.countPostings(postings)
		}
		return s.ticket.spend(ctx, costSketch*time.Duration(cached))
	}
	s.sieve = &storage.Sieve{
		Summariser:      summariserOf(q.Profile),
		MayMatch:        q.Sieve.MayMatch,
		MayMatchExcerpt: q.Sieve.MayMatchExcerpt,
		Prefilter:       q.Prefilter(),
		Progress:        progress,
	}
	if len(q.Narrow) > 0 {
		s.enough, s.next = candidateLimit, func() *search { return newNarrowSearch(ctx, q) }
	}
	return s
}

// full reports whether the matches exceed the query's limit.
func (s *search) full() bool { return len(s.Matches)+len(s.owners) > s.query.Limit }

// run considers every candidate until there are too many matches.
func (s *search) run() error {
	searchShard := s.Postings
	if s.sieve != nil {
		searchShard = s.sift
	} else if err := s.findHolders(); err != nil {
		return err
	}
	for _, view := range s.views {
		if err := searchShard(view); err != nil || s.full() {
			return err
		}
	}
	if s.open == nil {
		return nil
	}
	if err := s.ticket.spend(s.ctx, freeSearchWork+costSegment*time.Duration(s.reading.Segments())); err != nil {
		return err
	}
	var failed error
	err := s.reading.Candidates(s.ctx, s.open, func(c index.Candidate) bool {
		key, ok := DocumentKey(c.ID)
		at := slices.IndexFunc(s.views, func(v *storage.View) bool { return v.Bounds().Owns(record.Slot(c.Slot)) })
		switch {
		case !ok || at < 0:
		case c.Certain && s.query.SubjectCheck != nil:
			if failed = s.countCandidate(costCheck); failed == nil {
				s.own(s.views[at], key.Subject)
			}
		default:
			failed = s.Consider(s.views[at], key, nil)
		}
		return failed == nil && !s.full()
	})
	return errors.Join(failed, FromIndex(err))
}

// Postings runs the posting-list scans on one shard.
func (s *search) Postings(view *storage.View) error {
	for i, scan := range s.scans {
		if len(s.holders) > 0 && !s.holders[i].MayInclude(view) {
			continue
		}
		for posting, err := range view.Postings(scan.Field, scan.Low, scan.High) {
			if err != nil {
				return err
			}
			if err := s.countPostings(1); err != nil {
				return err
			}
			if !scan.MayMatch(posting.Value) {
				continue
			}
			if err := s.Consider(view, posting.Key, posting.Document); err != nil || s.full() {
				return err
			}
		}
	}
	return nil
}

// sift considers the documents of one shard that pass the query's sieve.
func (s *search) sift(view *storage.View) error {
	for posting, err := range view.Sift(s.query.Sieve.Field, []byte(s.query.Sieve.Value), *s.sieve) {
		if err == nil {
			err = s.Consider(view, posting.Key, posting.Document)
		}
		if err != nil || s.full() {
			return err
		}
	}
	return nil
}

// countPostings counts n postings. It returns an error if a limit is exceeded or the search must end.
func (s *search) countPostings(n int) error {
	s.Passed += n
	if s.enough > 0 && s.Passed > PostingLimit/candidateLimit*s.enough {
		return errWide
	}
	if s.Passed > PostingLimit || s.query.MaxPostings > 0 && s.Passed > s.query.MaxPostings {
		return ErrTooBroad
	}
	if s.Passed%256 < n && s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	return s.ticket.spend(s.ctx, costPosting*time.Duration(n))
}

// Consider checks one candidate against the query. If document is nil, it is read from the view.
func (s *search) Consider(view *storage.View, key record.Key, document index.Document) error {
	if s.open != nil || s.sieve != nil || len(s.scans) > 1 {
		if _, done := s.done[key]; done {
			return nil
		}
		if len(s.done) < maxDone {
			s.done[key] = struct{}{}
		}
	}
	cost := costCheck
	if document == nil {
		cost += costDocument
	}
	err := s.countCandidate(cost)
	if document == nil && err == nil {
		document, err = documentOf(view, key, s.recalled[key.Table])
	}
	if err != nil || len(document) == 0 {
		return err
	}
	if !s.matcher.Matches(document) {
		return nil
	}
	m, ok := s.query.Check(document)
	if !ok {
		return nil
	}
	if s.query.SubjectCheck != nil {
		s.own(view, key.Subject)
		return nil
	}
	// m.Of may alias the iterator's buffer, and a map assignment replaces the key even if an equal one exists.
	of := strings.Clone(m.Subject)
	s.Matches[of] = max(s.Matches[of], m.Score)
	return nil
}

// countCandidate counts a candidate. It returns an error if a limit is exceeded or the search must end.
func (s *search) countCandidate(cost time.Duration) error {
	s.looked++
	switch {
	case s.enough > 0 && s.looked > s.enough:
		return errWide
	case s.looked > candidateLimit:
		return ErrTooBroad
	case s.looked%256 == 0 && s.ctx.Err() != nil:
		return s.ctx.Err()
	}
	return s.ticket.spend(s.ctx, cost)
}
