package candidates

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/index/engine"
	"vertebra/storage"
	"vertebra/storage/record"
)

// candidateLimit is the maximum number of documents that a search examines. Beyond it, the search returns ErrTooBroad
// rather than an incomplete result.
const candidateLimit = 200_000

// postingLimit is the maximum number of postings that a search scans, including those rejected by key alone. A posting
// costs about a tenth as much as a candidate.
const postingLimit = 10 * candidateLimit

// Source is the state that an attempt reads.
type Source struct {
	// Views has one view of each shard. If set, Group is their owner.
	Views []*storage.View
	Group *storage.ViewGroup
	// Index is required if [Search.NeedsIndex]. It must hold every change up to the views, and none after them.
	Index *engine.Searcher
	// Derived is like RecallIndexing.Documents.
	Derived map[record.Table]func(record.Record) index.Document
	// Backfilled reports whether the named backfill is complete in Views[i]. Only a Query.SubjectCheck and
	// Tally.Owners need it.
	Backfilled func(i int, name string) (bool, error)
	// If set, Tallies caches each shard's part of a Query.Tally.
	Tallies *TallyCache
	// If set, Ticket paces the search.
	Ticket *Ticket
	// If set, OnHit is called with the subject of each document that matches.
	OnHit func(record.Subject)
}

// Search is one attempt at a search. It takes its candidates from scans and open, or from sieve.
type Search struct {
	ctx     context.Context
	query   *index.Query
	source  Source
	scans   []index.Scan
	holders []storage.Holders // parallel to scans, or empty if every shard must be visited
	open    *index.Query      // the part that needs the index, or nil
	sieve   *storage.Sieve
	owners  map[record.Subject]*storage.View // subjects awaiting Query.SubjectCheck
	matcher *index.Matcher
	scores  map[string]float64
	totals  index.Totals            // replaces scores in a tally
	passed  int                     // postings scanned
	looked  int                     // candidates examined
	done    map[record.Key]struct{} // the first candidates, up to maxDone
	// tallySource names the searched shards in the matches of a tally.
	tallySource string
	// If next is set, the attempt ends with ErrWide after enough candidates, and next returns the attempt to make instead.
	enough int
	next   func() *Search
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

// ErrWide means that an attempt has too many candidates, and that [Search.Next] should be used.
var ErrWide = errors.New("cluster: the search is wide")

// newAttempt returns a search without a source of candidates.
func newAttempt(ctx context.Context, q *index.Query) *Search {
	return &Search{ctx: ctx, query: q, matcher: q.Matcher(), scores: map[string]float64{}, done: map[record.Key]struct{}{}}
}

// New divides a query into posting-list scans and conjunctions for the search index. whole means that the
// shards have every posting and term of the profile, and reindexed that their documents also have the current format.
func New(ctx context.Context, q *index.Query, whole, reindexed bool) *Search {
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
	case q.Tally != nil: // its scans are meant to be long
	case canSift:
		s.enough, s.next = siftFrom, func() *Search { return newSiftingSearch(ctx, q) }
	case canNarrow:
		s.enough, s.next = WideFrom, func() *Search { return newNarrowSearch(ctx, q) }
	case len(open) == 0:
		s.allowDetour(q.Alternative(scans, whole))
	}
	if len(open) > 0 {
		s.open = &index.Query{Profile: profile, Any: open, Limit: q.Limit, Certain: q.Certain}
	}
	return s
}

// newScanningSearch takes its candidates from postings.
func newScanningSearch(ctx context.Context, q *index.Query, scans []index.Scan) *Search {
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
func (s *Search) allowDetour(other []index.Scan) {
	if other == nil {
		return
	}
	s.enough, s.next = WideFrom, func() *Search {
		detour := newScanningSearch(s.ctx, s.query, other)
		detour.enough, detour.next = detourLimit, func() *Search { return newScanningSearch(s.ctx, s.query, s.scans) }
		return detour
	}
}

// newNarrowSearch sends the whole query to the search index, which can intersect any terms.
func newNarrowSearch(ctx context.Context, q *index.Query) *Search {
	s := newAttempt(ctx, q)
	s.open = &index.Query{Profile: q.Profile, Any: q.Narrow, Sieve: q.Sieve, Limit: q.Limit}
	return s
}

// newSiftingSearch tests the sketch of every document that has the value of the query's sieve.
func newSiftingSearch(ctx context.Context, q *index.Query) *Search {
	s := newAttempt(ctx, q)
	progress := func(postings, cached int) error {
		if postings > 0 {
			return s.countPostings(postings)
		}
		return s.source.Ticket.spend(ctx, costSketch*time.Duration(cached))
	}
	s.sieve = &storage.Sieve{
		Summariser:      Summariser(q.Profile),
		MayMatch:        q.Sieve.MayMatch,
		MayMatchExcerpt: q.Sieve.MayMatchExcerpt,
		Prefilter:       q.Prefilter(),
		Progress:        progress,
	}
	if len(q.Narrow) > 0 {
		s.enough, s.next = candidateLimit, func() *Search { return newNarrowSearch(ctx, q) }
	}
	return s
}

// Full reports whether the matches exceed the query's limit.
func (s *Search) Full() bool {
	return len(s.scores)+len(s.owners) > s.query.Limit || len(s.totals.Apart) > maxApart
}

// NeedsIndex reports whether Run needs Source.Index.
func (s *Search) NeedsIndex() bool { return s.open != nil }

// Next returns the attempt to make after Run has returned ErrWide.
func (s *Search) Next() *Search { return s.next() }

// Matches returns the distinct subjects that Run has found, in no order.
func (s *Search) Matches() (all []index.Match) {
	if s.query.Tally != nil && !s.Full() {
		return s.totals.Matches(s.tallySource)
	}
	for subject, score := range s.scores {
		all = append(all, index.Match{Subject: subject, Score: score})
	}
	return all
}

// Run makes the attempt. It may return ErrWide, ErrTooBroad or ErrBusy.
func (s *Search) Run(source Source) error {
	s.source = source
	if s.query.Tally != nil {
		return s.tally()
	}
	if err := s.considerAll(); err != nil {
		return err
	}
	return s.checkOwners()
}

// findHolders looks up each scan in the node's directory of postings, so that it visits only the shards with
// candidates.
func (s *Search) findHolders() (err error) {
	isListed := func(scan index.Scan) bool { return record.InDirectory(scan.Field) }
	if s.source.Group == nil || !slices.ContainsFunc(s.scans, isListed) {
		return nil
	}
	s.holders = make([]storage.Holders, len(s.scans))
	for i, scan := range s.scans {
		if s.holders[i], err = s.source.Group.Holders(scan.Field, scan.Low, scan.High); err != nil {
			return err
		}
	}
	return nil
}

// considerAll considers every candidate until there are too many matches.
func (s *Search) considerAll() error {
	searchShard := s.scan
	if s.sieve != nil {
		searchShard = s.sift
	} else if err := s.findHolders(); err != nil {
		return err
	}
	for _, view := range s.source.Views {
		if err := searchShard(view); err != nil || s.Full() {
			return err
		}
	}
	if s.open == nil {
		return nil
	}
	if err := s.source.Ticket.spend(s.ctx, freeSearchWork+costSegment*time.Duration(s.source.Index.Segments())); err != nil {
		return err
	}
	var failed error
	err := s.source.Index.Candidates(s.ctx, s.open, func(c engine.Candidate) bool {
		key, ok := DocumentKey(c.ID)
		at := slices.IndexFunc(s.source.Views, func(v *storage.View) bool { return v.Bounds().Owns(record.Slot(c.Slot)) })
		switch {
		case !ok || at < 0:
		case c.Certain && s.query.SubjectCheck != nil:
			if failed = s.countCandidate(costCheck); failed == nil {
				s.own(s.source.Views[at], key.Subject)
			}
		default:
			failed = s.consider(s.source.Views[at], key, nil)
		}
		return failed == nil && !s.Full()
	})
	return errors.Join(failed, err)
}

// scan runs the posting-list scans on one shard.
func (s *Search) scan(view *storage.View) error {
	for i, scan := range s.scans {
		if len(s.holders) > 0 && !s.holders[i].MayInclude(view) {
			continue
		}
		mayMatch := func(value []byte) (bool, error) { return scan.MayMatch(value), s.countPostings(1) }
		for posting, err := range view.PostingsWhere(scan.Field, scan.Low, scan.High, mayMatch) {
			if err != nil {
				return err
			}
			if err := s.consider(view, posting.Key, posting.Document); err != nil || s.Full() {
				return err
			}
		}
	}
	return nil
}

// sift considers the documents of one shard that pass the query's sieve.
func (s *Search) sift(view *storage.View) error {
	for posting, err := range view.Sift(s.query.Sieve.Field, []byte(s.query.Sieve.Value), *s.sieve) {
		if err == nil {
			err = s.consider(view, posting.Key, posting.Document)
		}
		if err != nil || s.Full() {
			return err
		}
	}
	return nil
}

// countPostings counts n postings. It returns an error if a limit is exceeded or the search must end.
func (s *Search) countPostings(n int) error {
	s.passed += n
	if s.enough > 0 && s.passed > postingLimit/candidateLimit*s.enough {
		return ErrWide
	}
	if s.passed > postingLimit || s.query.MaxPostings > 0 && s.passed > s.query.MaxPostings {
		return base.ErrTooBroad
	}
	if s.passed%256 < n && s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	return s.source.Ticket.spend(s.ctx, costPosting*time.Duration(n))
}

// consider checks one candidate against the query. If document is nil, it is read from the view.
func (s *Search) consider(view *storage.View, key record.Key, document index.Document) error {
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
		document, err = documentOf(view, key, s.source.Derived[key.Table])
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
	s.noteHit(key.Subject)
	// m.Subject may alias the iterator's buffer, and a map assignment replaces the key even if an equal one exists.
	of := strings.Clone(m.Subject)
	s.scores[of] = max(s.scores[of], m.Score)
	return nil
}

func (s *Search) noteHit(subject record.Subject) {
	if s.source.OnHit != nil {
		s.source.OnHit(record.Subject(strings.Clone(string(subject)))) // it may alias the iterator's buffer
	}
}

// countCandidate counts a candidate. It returns an error if a limit is exceeded or the search must end.
func (s *Search) countCandidate(cost time.Duration) error {
	s.looked++
	switch {
	case s.enough > 0 && s.looked > s.enough:
		return ErrWide
	case s.looked > candidateLimit:
		return base.ErrTooBroad
	case s.looked%256 == 0 && s.ctx.Err() != nil:
		return s.ctx.Err()
	}
	return s.source.Ticket.spend(s.ctx, cost)
}
