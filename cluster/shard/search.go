package shard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// candidateLimit is the maximum number of documents that a search examines. Beyond it, the search returns ErrTooBroad
// rather than an incomplete result.
const candidateLimit = 200_000

// PostingLimit is the maximum number of postings that a search scans, including those rejected by key alone. A posting
// costs about a tenth as much as a candidate.
const PostingLimit = 10 * candidateLimit

// SearchResult is the result of a search.
type SearchResult struct {
	// Matches are the distinct subjects found, in no order.
	Matches []index.Match
	// TooMany means that the query's limit was exceeded and Matches is incomplete.
	TooMany bool
	// Position is where the matches were checked, in every shard that was searched.
	Position Position
	Age      time.Duration
	// Servers maps each remotely searched shard to the server that searched it.
	Servers map[ShardID]string
	// routes is the routing snapshot that the search used.
	routes *routes
}

// IsRemote reports whether any shard was searched remotely, in which case reading its matches costs a round trip.
func (f SearchResult) IsRemote() bool { return len(f.Servers) > 0 }

// older returns the greater of two ages, or AgeUnknown if either is unknown.
func older(a, b time.Duration) time.Duration {
	if a == AgeUnknown || b == AgeUnknown {
		return AgeUnknown
	}
	return max(a, b)
}

// add merges a partial result into f.
func (f *SearchResult) add(part SearchResult, limit int) {
	best := make(map[string]float64, len(f.Matches)+len(part.Matches))
	for _, m := range f.Matches {
		best[m.Subject] = m.Score
	}
	for _, m := range part.Matches {
		best[m.Subject] = max(best[m.Subject], m.Score)
	}
	f.Matches = f.Matches[:0]
	for of, score := range best {
		f.Matches = append(f.Matches, index.Match{Subject: of, Score: score})
	}
	f.TooMany = f.TooMany || part.TooMany || len(best) > limit
	f.Position = f.Position.Join(part.Position)
	f.Age = older(f.Age, part.Age)
}

// ViewAtSearch returns a view of a subject's shard at the position of the search, so that the records read still match the
// query. If that position has been collected, which takes at least a minute, it returns a later view.
func (t *Table) ViewAtSearch(ctx context.Context, found SearchResult, subject record.Subject) (*View, error) {
	s := cmp.Or(found.routes, t.routes.Load()).shardOf(subject)
	at := found.Position.Of(s.ID)
	if r := s.Local.Load(); r != nil && found.Servers[s.ID] == "" {
		if v, err := r.State.View(at.Index); err == nil && !v.Bounds().Owns(subject.Slot()) {
			v.Close()
			return &View{Reading: &RemoteRead{ctx: ctx, shard: s, at: at.Index}, Place: at, age: found.Age}, nil
		} else if err == nil {
			return &View{Reading: v, Place: at, age: found.Age}, nil
		}
	}
	server := found.Servers[s.ID]
	if server == "" { // searched locally, but the replica or that position is gone
		v, err := t.View(ctx, subject, Freshness{Level: Positioned, Position: Position{}.With(at)})
		if err == nil {
			v.age = found.Age
		}
		return v, err
	}
	// Read at exactly that index, since a later version may not match.
	reading := &RemoteRead{ctx: ctx, shard: s, server: server, at: at.Index}
	return &View{Reading: reading, Place: at, age: found.Age}, nil
}

// Search runs a query on every data shard at its visible index. Shards without a local replica are searched on a small
// set of nearby nodes. It returns ErrTooBroad if the search exceeds candidateLimit or PostingLimit.
func (t *Table) Search(ctx context.Context, q *index.Query, f Freshness) (SearchResult, error) {
	found, err := t.searchOnce(ctx, q, f)
	if errors.Is(err, errStuck) { // the retry bypasses the stuck replica
		return t.searchOnce(ctx, q, f)
	}
	return found, err
}

func (t *Table) searchOnce(ctx context.Context, q *index.Query, f Freshness) (SearchResult, error) {
	ctx, hop := t.Host.startSpan(ctx, spanSearch)
	found, err := t.search(ctx, q, f)
	hop.End(err)
	return found, err
}

// search runs the query according to the current routes. The partial results cover each slot exactly once only if their
// generations match the routes, so it retries on a mismatch.
func (t *Table) search(ctx context.Context, q *index.Query, f Freshness) (SearchResult, error) {
	indexed, waited := false, time.Duration(0) // whether the index is needed, and the time spent waiting for it
	for tries := 0; tries < searchTries; {
		routes := t.routes.Load()
		here, away := routes.searchers(indexed)
		if q.ShardOf != "" {
			in := routes.shardOf(record.Subject(q.ShardOf))
			here = slices.DeleteFunc(here, func(r *Replica) bool { return r.Shard != in })
			away = slices.DeleteFunc(away, func(s *Shard) bool { return s != in })
		}
		if indexed && slices.ContainsFunc(away, func(s *Shard) bool { return s.Serving() != nil && len(s.RemoteReplicas()) == 0 }) {
			// No other node has the shard, so wait for the local index if it is nearly ready.
			if waited += LeaderPoll; waited > indexWaitTimeout || t.Host.Workers.Indexer.Remaining() > indexWaitTimeout || ctx.Err() != nil {
				break
			}
			<-t.Host.Clock.Base.After(LeaderPoll)
			continue
		}
		found, err := t.searchAll(ctx, q, routes.fresh(f), here, away, indexed)
		if errors.Is(err, ErrNoReplica) {
			indexed = indexed || errors.Is(err, errNotIndexed)
			tries++
			continue
		}
		if errors.Is(err, errServedHere) {
			continue
		}
		if errors.Is(err, ErrMoved) { // a shard is frozen; any node may have the new routes
			if err := routes.shards[0].awaitRoutes(ctx, func(int) bool { return t.routes.Load() != routes }); err != nil {
				return SearchResult{}, err
			}
			continue
		}
		other := slices.IndexFunc(found.Position.places, func(at LogPosition) bool { return at.Generation != routes.claim(at.Shard).Generation })
		if err != nil || other < 0 {
			found.routes = routes
			return found, err
		}
		at := found.Position.places[other]
		s := routes.byID[at.Shard]
		if err := s.awaitRoutes(ctx, func(int) bool { return s.IsRetired() || s.Claim().Generation >= at.Generation }); err != nil {
			return SearchResult{}, err
		}
		if at.Generation < routes.claim(at.Shard).Generation { // the replica is behind the routes, and has to catch up
			f.Level, tries = Linearizable, tries+1
		}
	}
	if indexed {
		return SearchResult{}, Retry(ErrUnavailable, max(time.Second, t.Host.Workers.Indexer.Remaining()))
	}
	return SearchResult{}, Retry(ErrUnavailable, time.Second)
}

// indexWaitTimeout is how long a search waits for the search index.
const indexWaitTimeout = 2 * time.Second

// errNotIndexed means that the search needs an index that is being rebuilt or is far behind.
var errNotIndexed = fmt.Errorf("%w: its search index is behind", ErrNoReplica)

// SearchLocal searches the given local replicas. It serves each conjunction from a posting list if possible, and
// otherwise from the search index. If the index is behind, it falls back to longer posting lists. Candidates are
// checked at the visible index, so a match is never stale.
//
// It returns ErrNoReplica if a replica closes before its view is open, or if the index is unavailable and there is no
// fallback.
func (t *Table) SearchLocal(ctx context.Context, q *index.Query, f Freshness, in []*Replica) (found SearchResult, err error) {
	if found.Age, err = awaitAll(ctx, in, f); err != nil {
		return SearchResult{}, err
	}
	whole := AreAll(in, func(r *Replica) bool { return r.Jobs.HasAllTerms(ctx) })
	s := NewSearch(ctx, q, whole, len(q.Narrow) > 0 && AreAll(in, func(r *Replica) bool { return r.Jobs.IsReindexed(ctx) }))
	if found.Position, err = s.searchIn(t.Host, in); errors.Is(err, errWide) {
		s = newNarrowSearch(ctx, q)
		found.Position, err = s.searchIn(t.Host, in)
	}
	if errors.Is(err, index.ErrDamaged) || errors.Is(err, index.ErrFailed) {
		t.Host.Workers.Indexer.damaged.Store(true)
		err = errNotIndexed
	}
	if errors.Is(err, errNotIndexed) {
		whole = AreAll(in, func(r *Replica) bool { return r.Jobs.HasPostings(ctx) })
		if s = NewSearch(ctx, q.WithoutEngine(), whole, false); s.open != nil {
			return SearchResult{}, errNotIndexed
		}
		if found.Position, err = s.searchIn(t.Host, in); errors.Is(err, ErrTooBroad) {
			err = errNotIndexed
		}
	}
	if err != nil {
		return SearchResult{}, err
	}
	found.TooMany = s.full()
	for of, score := range s.Matches {
		found.Matches = append(found.Matches, index.Match{Subject: of, Score: score})
	}
	return found, nil
}

// searchIn runs the search on the replicas and returns the position that it read.
func (s *search) searchIn(h *Host, in []*Replica) (at Position, err error) {
	defer func() {
		if err == nil && len(s.owners) > 0 {
			err = s.askOwner(in)
		}
		for _, view := range s.views {
			view.Close()
		}
		if s.reading != nil {
			err = errors.Join(err, s.reading.Close())
		}
	}()
	if s.open == nil {
		if at, err = s.openViews(in); err != nil {
			return at, err
		}
		return at, s.run()
	}
	// Open the index reader before the views, so that it contains nothing newer than they do.
	epochs := make([]uint64, len(in))
	for i, r := range in {
		if epochs[i] = r.Indexing.epoch.Load(); !r.isIndexed() {
			return at, errNotIndexed
		}
	}
	if s.reading, err = h.Index.Begin(); err != nil {
		return at, FromIndex(err)
	}
	if at, err = s.openViews(in); err != nil {
		return at, err
	}
	for i, r := range in {
		if err := h.Workers.Indexer.catchUp(r, epochs[i], s.views[i]); err != nil {
			return at, err
		}
	}
	s.recalled = h.Workers.Recalled.Documents
	return at, s.run()
}

// AreAll reports whether every replica satisfies the predicate.
func AreAll(in []*Replica, is func(*Replica) bool) bool {
	return !slices.ContainsFunc(in, func(r *Replica) bool { return !is(r) })
}

// awaitAll waits until all replicas satisfy f and returns the greatest age. It waits concurrently, so the cost is one
// round trip to the farthest leader.
func awaitAll(ctx context.Context, in []*Replica, f Freshness) (oldest time.Duration, err error) {
	ages := make([]time.Duration, len(in))
	var waiting errgroup.Group
	for i, r := range in {
		wait := func() error {
			age, err := r.await(ctx, f, wholeShard)
			ages[i] = age
			return r.NoReplicaIfClosed(err)
		}
		if i == len(in)-1 || r.isFresh(f) { // no goroutine needed
			if err := wait(); err != nil {
				_ = waiting.Wait() // the first error is enough
				return 0, err
			}
			continue
		}
		waiting.Go(wait)
	}
	if err := waiting.Wait(); err != nil {
		return 0, err
	}
	for _, age := range ages {
		oldest = older(oldest, age)
	}
	return oldest, nil
}

// search holds the state of one local search.
type search struct {
	ctx      context.Context
	query    *index.Query
	views    []*storage.View
	scans    []index.Scan
	open     *index.Query // the part that needs the index, or nil
	reading  *index.Searcher
	recalled map[record.Table]func(record.Record) index.Document
	owners   map[record.Subject]*storage.View // subjects awaiting Query.SubjectCheck
	matcher  *index.Matcher
	Matches  map[string]float64
	Passed   int                     // postings scanned
	looked   int                     // candidates examined
	enough   int                     // candidates allowed before errWide; 0 means no limit
	done     map[record.Key]struct{} // the first candidates, up to maxDone
}

// maxDone is the number of candidates remembered for deduplication across scans. Searches with more candidates rarely
// see duplicates.
const maxDone = 64

// WideFrom is the number of posting-list candidates after which a search switches to index.Query.Narrow, which costs
// about as much as examining that many. A name with a birth date has a few candidates, whereas 1 January 1900 or Smith
// alone has a hundred thousand.
const WideFrom = 500

// errWide means that the posting lists have too many candidates and the narrow query should be used.
var errWide = errors.New("cluster: the search is wide")

// NewSearch divides a query into posting-list scans and conjunctions for the search index. whole and made are the
// results of Jobs.HasAllTerms and Jobs.IsReindexed for the shards to be searched.
func NewSearch(ctx context.Context, q *index.Query, whole, made bool) *search {
	profile := q.Profile
	if !whole {
		profile = profile.WithoutAdded()
	}
	scans, open := q.Plan(whole)
	s := &search{ctx: ctx, query: q, matcher: q.Matcher(), scans: scans, Matches: map[string]float64{}, done: map[record.Key]struct{}{}}
	if made && len(q.Narrow) > 0 {
		if len(open) > 0 {
			return newNarrowSearch(ctx, q)
		}
		s.enough = WideFrom
	}
	// Scan in key order, because forward seeks are cheaper.
	slices.SortFunc(s.scans, func(a, b index.Scan) int {
		return cmp.Or(cmp.Compare(a.Field, b.Field), bytes.Compare(a.Low, b.Low))
	})
	if len(open) > 0 {
		s.open = &index.Query{Profile: profile, Any: open, Limit: q.Limit, Certain: q.Certain}
	}
	return s
}

// newNarrowSearch sends the whole query to the search index, which can intersect any terms.
func newNarrowSearch(ctx context.Context, q *index.Query) *search {
	return &search{
		ctx: ctx, query: q, matcher: q.Matcher(), Matches: map[string]float64{}, done: map[record.Key]struct{}{},
		open: &index.Query{Profile: q.Profile, Any: q.Narrow, Limit: q.Limit},
	}
}

// openViews opens each replica at its visible index and returns the combined position.
func (s *search) openViews(in []*Replica) (at Position, err error) {
	for _, r := range in {
		view, place, err := r.StateView(s.ctx)
		if err != nil {
			return at, r.NoReplicaIfClosed(AsNoReplica(err))
		}
		s.views = append(s.views, view)
		if view.Bounds().MergeTarget != 0 {
			return at, ErrMoved
		}
		at.places = withPlace(at.places, place)
	}
	return at, nil
}

// full reports whether the matches exceed the query's limit.
func (s *search) full() bool { return len(s.Matches)+len(s.owners) > s.query.Limit }

// run considers every candidate until there are too many matches.
func (s *search) run() error {
	for _, view := range s.views {
		if err := s.Postings(view); err != nil || s.full() {
			return err
		}
	}
	if s.open == nil {
		return nil
	}
	var failed error
	err := s.reading.Candidates(s.ctx, s.open, func(c index.Candidate) bool {
		key, ok := DocumentKey(c.ID)
		at := slices.IndexFunc(s.views, func(v *storage.View) bool { return v.Bounds().Owns(record.Slot(c.Slot)) })
		switch {
		case !ok || at < 0:
		case c.Certain && s.query.SubjectCheck != nil:
			if failed = s.countCandidate(); failed == nil {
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
	for _, scan := range s.scans {
		for posting, err := range view.Postings(scan.Field, scan.Low, scan.High) {
			if err != nil {
				return err
			}
			if err := s.countPosting(); err != nil {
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

// countPosting counts a posting. It returns an error if a limit is exceeded or the context is done.
func (s *search) countPosting() error {
	s.Passed++
	if s.enough > 0 && s.Passed > PostingLimit/candidateLimit*s.enough {
		return errWide
	}
	if s.Passed > PostingLimit || s.query.MaxPostings > 0 && s.Passed > s.query.MaxPostings {
		return ErrTooBroad
	}
	if s.Passed%256 == 0 {
		return s.ctx.Err()
	}
	return nil
}

// Consider checks one candidate against the query. If document is nil, it is read from the view.
func (s *search) Consider(view *storage.View, key record.Key, document index.Document) error {
	if s.open != nil || len(s.scans) > 1 {
		if _, done := s.done[key]; done {
			return nil
		}
		if len(s.done) < maxDone {
			s.done[key] = struct{}{}
		}
	}
	err := s.countCandidate()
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

// countCandidate counts a candidate. It returns an error if a limit is exceeded or the context is done.
func (s *search) countCandidate() error {
	s.looked++
	switch {
	case s.enough > 0 && s.looked > s.enough:
		return errWide
	case s.looked > candidateLimit:
		return ErrTooBroad
	case s.looked%256 == 0:
		return s.ctx.Err()
	}
	return nil
}
