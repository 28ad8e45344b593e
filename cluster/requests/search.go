package requests

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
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
	Position base.Position
	Age      time.Duration
	// Servers maps each remotely searched shard to the server that searched it.
	Servers map[base.ShardID]string
	// If set, Omitted is the error of the shards that were left out, as Query.AllowPartial permits.
	Omitted error
	// routes is the routing snapshot that the search used.
	routes *shard.Routes
	// skipped has the subjects whose pending writes the search did not wait for.
	skipped subjectSet
	// prefetched has the records that peers have sent with their matches.
	prefetched map[record.Subject]bundle
}

// IsRemote reports whether any shard was searched remotely, in which case reading a match may cost a round trip.
func (f SearchResult) IsRemote() bool { return len(f.Servers) > 0 }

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
	f.Age = base.Older(f.Age, part.Age)
	if len(part.skipped) > 0 {
		f.skipped = newSubjectSet(append(f.skipped, part.skipped...))
	}
	if f.prefetched == nil {
		f.prefetched = part.prefetched
	} else {
		maps.Copy(f.prefetched, part.prefetched)
	}
}

// ViewAtSearch returns a view of a subject's shard at the position of the search, so that the records read still match the
// query. That position stays readable for at least a minute. A subject that is not a match and had a pending write gets
// a later view.
func (rt *Router) ViewAtSearch(ctx context.Context, found SearchResult, subject record.Subject) (*View, error) {
	if found.skipped.has(subject) {
		return rt.View(ctx, subject, base.Freshness{})
	}
	s := cmp.Or(found.routes, rt.Routes()).ShardOf(subject)
	at, server := found.Position.Of(s.ID), found.Servers[s.ID]
	if at.Index == 0 { // the shard was not searched
		return rt.View(ctx, subject, base.Freshness{})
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
			return nil, base.ErrClosed
		}
	}
	remote := &RemoteRead{ctx: ctx, router: rt, shard: s, server: server, at: at.Index} // a later version may not match
	if b, ok := found.prefetched[subject]; ok {
		remote.subject, remote.Bundle = subject, b
	}
	v.Reading = remote
	return v, nil
}

// Search runs a query on every data shard at its visible index. Shards without a local replica are searched on a small
// set of nearby nodes, which also send the records of their matches that the context's prefetch hint lists. It returns
// ErrTooBroad if the search has too many candidates.
//
// If a shard has had no leader for LeaderTimeout, a linearizable search fails at once, or leaves the shard out if the
// query allows that.
func (rt *Router) Search(ctx context.Context, q *index.Query, f base.Freshness) (SearchResult, error) {
	began := rt.Host.Clock.Base.Now()
	found, err := rt.searchOnce(ctx, q, f)
	if !errors.Is(err, base.ErrUnavailable) || rt.Host.Clock.Base.Now().Sub(began) < suspectAfter {
		return found, err
	}
	if probes := rt.probeLeaders(q, began); q.AllowPartial && shard.AnyLeaderless(ctx, probes) {
		return rt.searchOnce(ctx, q, f)
	}
	return found, err
}

func (rt *Router) searchOnce(ctx context.Context, q *index.Query, wanted base.Freshness) (SearchResult, error) {
	ctx, hop := rt.Host.StartSpan(ctx, spanSearch)
	f := freshness{Freshness: wanted, scope: scopeOfSearch(rt.Host, q)}
	found, err := rt.search(ctx, q, f)
	if err == nil {
		err = found.checkSurvivors()
	}
	if errors.Is(err, errSearchConflict) {
		f.scope = scopeUsual
		found, err = rt.search(ctx, q, f)
	}
	hop.End(err)
	return found, err
}

// search runs the query according to the current routes. The partial results cover each slot exactly once only if their
// generations match the routes, so it retries on a mismatch.
func (rt *Router) search(ctx context.Context, q *index.Query, f freshness) (SearchResult, error) {
	for tries := 0; tries < searchTries; {
		routes := rt.Routes()
		shards := shardsOf(routes, q)
		var omitted error
		if f.Level == base.Linearizable && slices.ContainsFunc(shards, (*shard.Shard).IsLeaderless) {
			shards, omitted = slices.DeleteFunc(slices.Clone(shards), (*shard.Shard).IsLeaderless), base.Retry(base.ErrUnavailable, time.Second)
		}
		if omitted != nil && (!q.AllowPartial || len(shards) == 0) {
			return SearchResult{}, omitted
		}
		found, err := rt.searchAll(ctx, q, f.onRoutes(routes), shards)
		if errors.Is(err, base.ErrMoved) { // a shard is frozen; any node may have the new routes
			if err := routes.Shards()[0].AwaitRoutes(ctx, func(int) bool { return rt.Routes() != routes }); err != nil {
				return SearchResult{}, err
			}
			continue
		}
		other := slices.IndexFunc(found.Position.Places(), func(at base.LogPosition) bool {
			return at.Generation != routes.Claim(at.Shard).Generation
		})
		if err != nil || other < 0 {
			found.routes, found.Omitted = routes, omitted
			return found, err
		}
		at := found.Position.Places()[other]
		s := rt.ShardByID(at.Shard)
		if err := s.AwaitRoutes(ctx, func(int) bool { return s.IsRetired() || s.Claim().Generation >= at.Generation }); err != nil {
			return SearchResult{}, err
		}
		if at.Generation < routes.Claim(at.Shard).Generation { // the replica is behind the routes, and has to catch up
			f.Level, tries = base.Linearizable, tries+1
		}
	}
	return SearchResult{}, base.Retry(base.ErrUnavailable, time.Second)
}

// searchTries limits how often a search meets a replica that is behind the routes.
const searchTries = 3

// shardsOf returns the shards that a query needs. The caller must not modify the list.
func shardsOf(r *shard.Routes, q *index.Query) []*shard.Shard {
	if q.Slots != nil {
		return r.ShardsIn(record.Slot(q.Slots.Low), record.Slot(q.Slots.High))
	}
	return r.Shards()[1:]
}

// SearchLocal searches the given local replicas. It serves each conjunction from a posting list if possible, and
// otherwise from the search index. If the index is behind, it falls back to longer posting lists. Candidates are
// checked at the visible index, so a match is never stale.
//
// It returns ErrNoReplica if a replica closes before its view is open, or if the index is unavailable and there is no
// fallback.
func (rt *Router) SearchLocal(
	ctx context.Context, q *index.Query, f base.Freshness, in []*shard.Replica,
) (SearchResult, error) {
	return rt.searchLocal(ctx, q, freshness{Freshness: f}, in)
}

// searchLocal is SearchLocal with a scope and a patience.
func (rt *Router) searchLocal(ctx context.Context, q *index.Query, f freshness, in []*shard.Replica) (SearchResult, error) {
	age, ahead, err := shard.AwaitAll(ctx, in, f.Freshness, f.patience, searchNeeds(rt.Host, q, f))
	if err != nil {
		return SearchResult{}, err
	}
	var hits []record.Subject
	var onHit func(record.Subject)
	if len(ahead) > 0 {
		onHit = func(subject record.Subject) { hits = append(hits, subject) }
	}
	found, err := rt.searchVisible(ctx, q, in, onHit)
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
		return rt.searchLocal(ctx, q, f, in)
	}
	return found, nil
}

// searchVisible searches the replicas at their visible indexes. If set, onHit receives the subject of each document that
// matches.
func (rt *Router) searchVisible(
	ctx context.Context, q *index.Query, in []*shard.Replica, onHit func(record.Subject),
) (found SearchResult, err error) {
	whole := shard.AreAll(in, func(r *shard.Replica) bool { return r.Jobs.HasAllTerms(ctx) })
	reindexed := (len(q.Narrow) > 0 || q.Sieve != nil) && shard.AreAll(in, func(r *shard.Replica) bool { return r.Jobs.IsReindexed(ctx) })
	ticket := rt.searches.Ticket(candidates.Slots(rt.Host.Workers.Scheduler.Cores()))
	source := candidates.Source{Ticket: ticket, OnHit: onHit, Tallies: &rt.tallies}
	s := candidates.New(ctx, q, whole, reindexed)
	for {
		if found.Position, err = attemptSearch(ctx, rt.Host, s, in, source); !errors.Is(err, candidates.ErrWide) {
			break
		}
		s = s.Next()
	}
	if errors.Is(err, index.ErrDamaged) || errors.Is(err, index.ErrFailed) {
		rt.Host.Workers.Indexer.MarkDamaged()
		err = shard.ErrNotIndexed
	}
	if errors.Is(err, shard.ErrNotIndexed) {
		whole = shard.AreAll(in, func(r *shard.Replica) bool { return r.Jobs.HasPostings(ctx) })
		if s = candidates.New(ctx, q.WithoutEngine(), whole, false); s.NeedsIndex() {
			return SearchResult{}, shard.ErrNotIndexed
		}
		if found.Position, err = attemptSearch(ctx, rt.Host, s, in, source); errors.Is(err, base.ErrTooBroad) {
			err = shard.ErrNotIndexed
		}
	}
	if errors.Is(err, candidates.ErrBusy) {
		err = base.Retry(base.ErrOverloaded, time.Second)
	}
	if err != nil {
		return SearchResult{}, err
	}
	found.TooMany = s.Full()
	found.Matches = s.Matches()
	return found, nil
}
