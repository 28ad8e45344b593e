package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/shard/readtrace"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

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
	// If set, Omitted is the error of the shards that were left out, as Query.AllowPartial permits.
	Omitted error
	// routes is the routing snapshot that the search used.
	routes *routes
	// skipped has the subjects whose pending writes the search did not wait for.
	skipped subjectSet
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
	if len(part.skipped) > 0 {
		f.skipped = newSubjectSet(append(f.skipped, part.skipped...))
	}
}

// ViewAtSearch returns a view of a subject's shard at the position of the search, so that the records read still match the
// query. That position stays readable for at least a minute. A subject that is not a match and had a pending write gets
// a later view.
func (t *Table) ViewAtSearch(ctx context.Context, found SearchResult, subject record.Subject) (*View, error) {
	if found.skipped.has(subject) {
		return t.View(ctx, subject, Freshness{})
	}
	s := cmp.Or(found.routes, t.routes.Load()).shardOf(subject)
	at, server := found.Position.Of(s.ID), found.Servers[s.ID]
	if at.Index == 0 { // the shard was not searched
		return t.View(ctx, subject, Freshness{})
	}
	v := &View{Place: at, age: found.Age, skipped: found.skipped, guarded: len(found.skipped) > 0}
	if r := s.Local(); r != nil && server == "" {
		state, err := r.State.View(at.Index)
		if err == nil && state.Bounds().Owns(subject.Slot()) {
			state.SetReadTimer(readtrace.From(ctx))
			v.Reading = state
			return v, nil
		}
		if err == nil {
			state.Close()
		} else if errors.Is(err, storage.ErrClosed) {
			return nil, ErrClosed
		}
	}
	v.Reading = &RemoteRead{ctx: ctx, shard: s, server: server, at: at.Index} // a later version may not match
	return v, nil
}

// Search runs a query on every data shard at its visible index. Shards without a local replica are searched on a small
// set of nearby nodes. It returns ErrTooBroad if the search has too many candidates.
//
// If a shard has had no leader for LeaderTimeout, a linearizable search fails at once, or leaves the shard out if the
// query allows that.
func (t *Table) Search(ctx context.Context, q *index.Query, f Freshness) (SearchResult, error) {
	began := t.Host.Clock.Base.Now()
	found, err := t.searchOnce(ctx, q, f)
	if !errors.Is(err, ErrUnavailable) || t.Host.Clock.Base.Now().Sub(began) < suspectAfter {
		return found, err
	}
	if probes := t.probeLeaders(q, began); q.AllowPartial && anyLeaderless(ctx, probes) {
		return t.searchOnce(ctx, q, f)
	}
	return found, err
}

func (t *Table) searchOnce(ctx context.Context, q *index.Query, f Freshness) (SearchResult, error) {
	ctx, hop := t.Host.startSpan(ctx, spanSearch)
	f.scope = t.Host.scopeOfSearch(q)
	found, err := t.search(ctx, q, f)
	if err == nil {
		err = found.checkSurvivors()
	}
	if errors.Is(err, errSearchConflict) {
		f.scope = scopeUsual
		found, err = t.search(ctx, q, f)
	}
	hop.End(err)
	return found, err
}

// search runs the query according to the current routes. The partial results cover each slot exactly once only if their
// generations match the routes, so it retries on a mismatch.
func (t *Table) search(ctx context.Context, q *index.Query, f Freshness) (SearchResult, error) {
	for tries := 0; tries < searchTries; {
		routes := t.routes.Load()
		shards := routes.shardsOf(q)
		var omitted error
		if f.Level == Linearizable && slices.ContainsFunc(shards, (*Shard).isLeaderless) {
			shards, omitted = slices.DeleteFunc(slices.Clone(shards), (*Shard).isLeaderless), Retry(ErrUnavailable, time.Second)
		}
		if omitted != nil && (!q.AllowPartial || len(shards) == 0) {
			return SearchResult{}, omitted
		}
		found, err := t.searchAll(ctx, q, routes.fresh(f), shards)
		if errors.Is(err, ErrMoved) { // a shard is frozen; any node may have the new routes
			if err := routes.shards[0].awaitRoutes(ctx, func(int) bool { return t.routes.Load() != routes }); err != nil {
				return SearchResult{}, err
			}
			continue
		}
		other := slices.IndexFunc(found.Position.places, func(at LogPosition) bool { return at.Generation != routes.claim(at.Shard).Generation })
		if err != nil || other < 0 {
			found.routes, found.Omitted = routes, omitted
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
	return SearchResult{}, Retry(ErrUnavailable, time.Second)
}

// searchTries limits how often a search meets a replica that is behind the routes.
const searchTries = 3

// shardsOf returns the shards that a query needs. The caller must not modify the list.
func (r *routes) shardsOf(q *index.Query) []*Shard {
	if q.ShardOf != "" {
		return []*Shard{r.shardOf(record.Subject(q.ShardOf))}
	}
	return r.shards[1:]
}

// errNotIndexed means that the search needs an index that is being rebuilt or is far behind.
var errNotIndexed = fmt.Errorf("%w: its search index is behind", ErrNoReplica)

// SearchLocal searches the given local replicas. It serves each conjunction from a posting list if possible, and
// otherwise from the search index. If the index is behind, it falls back to longer posting lists. Candidates are
// checked at the visible index, so a match is never stale.
//
// It returns ErrNoReplica if a replica closes before its view is open, or if the index is unavailable and there is no
// fallback.
func (t *Table) SearchLocal(ctx context.Context, q *index.Query, f Freshness, in []*Replica) (SearchResult, error) {
	age, ahead, err := awaitAll(ctx, in, f, t.Host.searchNeeds(q, f))
	if err != nil {
		return SearchResult{}, err
	}
	var hits []record.Subject
	var onHit func(record.Subject)
	if len(ahead) > 0 {
		onHit = func(subject record.Subject) { hits = append(hits, subject) }
	}
	found, err := t.searchVisible(ctx, q, in, onHit)
	if err != nil {
		return SearchResult{}, err
	}
	found.Age = age
	if f.scope != scopeConflicts {
		return found, nil
	}
	found.skipped = skippedAt(found.Position, in, ahead)
	if slices.ContainsFunc(hits, found.skipped.has) {
		f.scope = scopeUsual
		return t.SearchLocal(ctx, q, f, in)
	}
	return found, nil
}

// searchVisible searches the replicas at their visible indexes. If set, onHit receives the subject of each document that
// matches.
func (t *Table) searchVisible(
	ctx context.Context, q *index.Query, in []*Replica, onHit func(record.Subject),
) (found SearchResult, err error) {
	whole := AreAll(in, func(r *Replica) bool { return r.Jobs.HasAllTerms(ctx) })
	reindexed := (len(q.Narrow) > 0 || q.Sieve != nil) && AreAll(in, func(r *Replica) bool { return r.Jobs.IsReindexed(ctx) })
	ticket := t.Host.Workers.searches.Ticket(candidates.Slots(t.Host.Workers.Scheduler.Cores()))
	source := candidates.Source{Ticket: ticket, OnHit: onHit, Tallies: &t.tallies}
	s := candidates.New(ctx, q, whole, reindexed)
	for {
		if found.Position, err = t.Host.attemptSearch(ctx, s, in, source); !errors.Is(err, candidates.ErrWide) {
			break
		}
		s = s.Next()
	}
	if errors.Is(err, index.ErrDamaged) || errors.Is(err, index.ErrFailed) {
		t.Host.Workers.Indexer.MarkDamaged()
		err = errNotIndexed
	}
	if errors.Is(err, errNotIndexed) {
		whole = AreAll(in, func(r *Replica) bool { return r.Jobs.HasPostings(ctx) })
		if s = candidates.New(ctx, q.WithoutEngine(), whole, false); s.NeedsIndex() {
			return SearchResult{}, errNotIndexed
		}
		if found.Position, err = t.Host.attemptSearch(ctx, s, in, source); errors.Is(err, ErrTooBroad) {
			err = errNotIndexed
		}
	}
	if errors.Is(err, candidates.ErrBusy) {
		err = Retry(ErrOverloaded, time.Second)
	}
	if err != nil {
		return SearchResult{}, err
	}
	found.TooMany = s.Full()
	found.Matches = s.Matches()
	return found, nil
}

// AreAll reports whether every replica satisfies the predicate.
func AreAll(in []*Replica, is func(*Replica) bool) bool {
	return !slices.ContainsFunc(in, func(r *Replica) bool { return !is(r) })
}
