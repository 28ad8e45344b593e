package requests

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/detour"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage/record"
)

const (
	// remoteReadTimeout is how long a read looks for a remote replica. It allows for a confirmation and the round trip.
	remoteReadTimeout = shard.ConfirmTimeout + 500*time.Millisecond
	// localTrip stands for the round trip of the local replica, which may have to wait for its leader.
	localTrip = 45 * time.Millisecond
	// maxOverloads is how often a race asks a node that reports an overload. A second call outlasts a short burst.
	maxOverloads = 2
	// maxSilence is how long a race waits for the budget. Others could otherwise use it up until this one has failed.
	maxSilence = 500 * time.Millisecond
)

// race gets one result for each of some shards from whichever replicas respond first, by the rules of package detour.
// Views, searches and reads at an index all use it, unless the local replicas can serve them at once.
//
// Each call runs in a goroutine of its own. The caller's goroutine owns the rest, and repeats these steps:
//
//  1. Ask the next candidate for every shard that has only overdue calls, or none. Ask one that has already failed only
//     after a pause, and if the node's budget allows or maxSilence has passed. Ask an overloaded one at most twice.
//  2. Wait until a call ends, or for a pause.
//  3. If the call has succeeded, cancel those that share a shard with it, because a result cannot be divided.
//
// No call outlasts the race, and at most one at a time is local.
type race[T any] struct {
	router *Router
	// work names the kind of read. If lengthy is set, a call may compute for longer than the timeout.
	work    string
	lengthy bool
	// If set, prefer is the server to ask first. If keepLocal is set, a local replica that serves has no rival.
	prefer    string
	keepLocal bool
	// judge returns whether a serving local replica can take part, and whether it is a last resort.
	judge func(*shard.Replica) (able, lastResort bool)
	// local and remote make a call. If set, discard releases a result that is not used.
	local   func(context.Context, []*shard.Replica) (T, error)
	remote  func(ctx context.Context, server string, shards []*shard.Shard) (T, error)
	discard func(T)

	host    *shard.Host
	shards  []racedShard[T]
	running []*call[T]
	won     []*call[T]
	ended   chan *call[T]
	timeout time.Duration
	// lastCall is the start of the newest call.
	lastCall time.Time
	// passedOver lists the candidates that were doubtful or overtaken.
	passedOver []detour.Candidate
	// overloaded lists the calls that an overloaded node has rejected.
	overloaded []*call[T]
}

// racedShard is one shard's progress in a race.
type racedShard[T any] struct {
	*shard.Shard
	served bool
	calls  []*call[T]
}

// call is one request to one node. Its goroutine sets result, err and panicked.
type call[T any] struct {
	detour.Part
	began  time.Time
	cancel context.CancelFunc
	// overdue means that others may be asked too, and paid that this has used the budget.
	overdue, paid     bool
	failed, cancelled bool

	result   T
	err      error
	panicked any
}

func (c *call[T]) isLive() bool { return !c.failed && !c.cancelled }

// one runs the race for a single shard, and returns the result and its server.
func (rc *race[T]) one(ctx context.Context, s *shard.Shard) (result T, server string, err error) {
	if err := rc.run(ctx, s); err != nil {
		return result, "", err
	}
	return rc.won[0].result, rc.won[0].Server, nil
}

// run runs the race. If it succeeds, rc.won covers every shard once.
func (rc *race[T]) run(ctx context.Context, shards ...*shard.Shard) error {
	defer shard.BeginBlocking(ctx).Done()
	rc.host, rc.ended, rc.timeout = shards[0].Host, make(chan *call[T]), remoteReadTimeout
	rc.shards = make([]racedShard[T], len(shards))
	for i, s := range shards {
		rc.shards[i].Shard = s
	}
	defer rc.finish(ctx)
	clock := rc.host.Clock.Base
	began, pause, paused := clock.Now(), clock.After(detour.MinDelay), false
	for slices.ContainsFunc(rc.shards, func(s racedShard[T]) bool { return !s.served }) {
		if slices.ContainsFunc(shards, (*shard.Shard).IsRetired) {
			return base.ErrMoved
		}
		now := clock.Now()
		elapsed := now.Sub(began)
		if ctx.Err() != nil || elapsed >= rc.timeout && !rc.isComputing() {
			return rc.failure()
		}
		if paused {
			pause = clock.After(max(min(elapsed/8, rc.timeout-elapsed), detour.MinDelay))
		}
		if elapsed < rc.timeout {
			rc.askNext(ctx, now, paused)
		}
		c := rc.await(ctx, pause)
		if paused = c == nil; paused {
			continue
		}
		if err := rc.settle(c); err != nil {
			return err
		}
		if len(rc.overloaded) > 0 && slices.ContainsFunc(rc.shards, rc.isShed) {
			return rc.failure()
		}
	}
	return nil
}

// failure returns the error of a race that no replica has served. If one was overloaded, the client must back off.
func (rc *race[T]) failure() error {
	if len(rc.overloaded) > 0 {
		return rc.overloaded[len(rc.overloaded)-1].err
	}
	return base.Retry(base.ErrUnavailable, time.Second)
}

// hasShed reports whether a node has reported an overload so often that it must not be asked again.
func (rc *race[T]) hasShed(server string) bool {
	count := 0
	for _, c := range rc.overloaded {
		if c.Server == server {
			count++
		}
	}
	return count >= maxOverloads
}

// isShed reports whether a shard lacks a result, and overload has left it no replica to ask.
func (rc *race[T]) isShed(s racedShard[T]) bool {
	if s.served || slices.ContainsFunc(s.calls, (*call[T]).isLive) {
		return false
	}
	if r := s.Serving(); r != nil {
		if able, _ := rc.judge(r); able {
			return false
		}
	}
	replicas := s.RemoteReplicas()
	return len(replicas) > 0 && !slices.ContainsFunc(replicas, func(c detour.Candidate) bool { return !rc.hasShed(c.Server) })
}

// isComputing reports whether lengthy work is in progress for every shard that lacks a result.
func (rc *race[T]) isComputing() bool {
	promising := func(c *call[T]) bool { return c.isLive() && c.Failures == 0 }
	stuck := func(s racedShard[T]) bool { return !s.served && !slices.ContainsFunc(s.calls, promising) }
	return rc.lengthy && !slices.ContainsFunc(rc.shards, stuck)
}

// await returns the next call that ends, or nil after the pause or once ctx is done.
func (rc *race[T]) await(ctx context.Context, pause <-chan time.Time) *call[T] {
	if len(rc.running) == 0 {
		defer readtrace.Begin(ctx, readtrace.Election).End() // no replica can serve the read
	}
	select {
	case c := <-rc.ended:
		return c
	case <-pause:
	case <-ctx.Done():
	}
	return nil
}

// askNext starts calls until every shard has one that is not overdue, or has no further candidate.
func (rc *race[T]) askNext(ctx context.Context, now time.Time, paused bool) {
	for {
		for _, c := range rc.running {
			if c.isLive() && !c.overdue {
				c.overdue, c.paid = rc.host.Chooser.Duplicates(rc.work, c.Candidate, c.began, now)
			}
		}
		parts := detour.Assign(rc.candidates(now, paused))
		if len(parts) == 0 {
			return
		}
		starved := now.Sub(rc.lastCall) >= maxSilence
		for _, p := range parts {
			if p.Failures > 0 && !starved && !rc.host.Chooser.Repeats(now) {
				paused = false // the next pause tries again
				continue
			}
			rc.start(ctx, p, now)
		}
	}
}

// needsCall reports whether the shard has no result, and only overdue calls.
func (s racedShard[T]) needsCall() bool {
	return !s.served && !slices.ContainsFunc(s.calls, func(c *call[T]) bool { return c.isLive() && !c.overdue })
}

// candidates returns the replicas that may be asked now, for each shard that needs a call.
func (rc *race[T]) candidates(now time.Time, paused bool) [][]detour.Candidate {
	if !slices.ContainsFunc(rc.shards, racedShard[T].needsCall) {
		return nil
	}
	h := rc.host
	avoided := slices.AppendSeq(h.Chooser.Avoids(now), maps.Keys(h.Detoured()))
	busy := slices.ContainsFunc(rc.running, func(c *call[T]) bool { return c.Server == h.Server })
	lists, all := make([][]detour.Candidate, len(rc.shards)), make([]detour.Candidate, 0, 3*len(rc.shards))
	for i, s := range rc.shards {
		if !s.needsCall() {
			continue
		}
		first := len(all)
		add := func(c detour.Candidate) {
			c.LastResort = c.LastResort || slices.Contains(avoided, c.Server)
			c.Preferred = c.Server == cmp.Or(rc.prefer, h.Server)
			if c.LastResort {
				rc.passOver(c)
			}
			var asking bool
			c.Failures, asking = s.historyOf(c.Server)
			if !asking && (paused || c.Failures == 0) && !rc.hasShed(c.Server) {
				all = append(all, c)
			}
		}
		r := s.Serving()
		if r != nil && !busy {
			if able, lastResort := rc.judge(r); able {
				add(detour.Candidate{Server: h.Server, RoundTrip: localTrip, LastResort: lastResort})
			}
		}
		if r == nil || !rc.keepLocal {
			for _, c := range s.RecentReplicas(now, paused) {
				add(c)
			}
		}
		lists[i] = all[first:]
	}
	return lists
}

// historyOf returns how often a server has failed for the shard, and whether it is being asked.
func (s racedShard[T]) historyOf(server string) (failures int, asking bool) {
	for _, c := range s.calls {
		if c.Server == server && c.failed {
			failures++
		} else if c.Server == server && c.isLive() {
			asking = true
		}
	}
	return failures, asking
}

// start starts a call.
func (rc *race[T]) start(ctx context.Context, p detour.Part, now time.Time) {
	c, shards := &call[T]{Part: p, began: now}, make([]*shard.Shard, len(p.Shards))
	if p.Failures == 0 && slices.ContainsFunc(rc.shards[p.Shards[0]].calls, (*call[T]).isLive) {
		rc.router.counts.hedged.Inc()
	}
	for k, i := range p.Shards {
		shards[k] = rc.shards[i].Shard
		rc.shards[i].calls = append(rc.shards[i].calls, c)
	}
	if p.Server == rc.host.Server {
		rc.timeout = shard.ConfirmTimeout
	}
	ctx, c.cancel = context.WithCancel(ctx)
	rc.running, rc.lastCall = append(rc.running, c), now
	go func() {
		defer func() {
			c.panicked = recover()
			rc.ended <- c
		}()
		background.GrowStack()
		if p.Server != rc.host.Server {
			c.result, c.err = rc.remote(ctx, p.Server, shards)
		} else if replicas := servingAll(shards); replicas != nil {
			defer background.Working(ctx).Done()
			c.result, c.err = rc.local(ctx, replicas)
		} else {
			c.err = base.ErrNoReplica
		}
	}()
}

// servingAll returns the shards' local replicas, or nil unless all of them serve.
func servingAll(shards []*shard.Shard) []*shard.Replica {
	replicas := make([]*shard.Replica, len(shards))
	for i, s := range shards {
		if replicas[i] = s.Serving(); replicas[i] == nil {
			return nil
		}
	}
	return replicas
}

// settle takes the result of a call that has ended. It returns an error that no other replica would avoid.
func (rc *race[T]) settle(c *call[T]) error {
	c.cancel()
	place := slices.Index(rc.running, c)
	rc.running = slices.Delete(rc.running, place, place+1)
	switch {
	case c.cancelled:
		if c.err == nil && c.panicked == nil && rc.discard != nil {
			rc.discard(c.result)
		}
		return nil
	case c.panicked != nil:
		panic(c.panicked) // in the goroutine of the request, whose server recovers
	case c.err != nil:
		c.failed = true
		rc.passOver(c.Candidate)
		if isFinal(c.err, c.Server == rc.host.Server, c.Failures > 0) {
			return c.err
		}
		if errors.Is(c.err, base.ErrOverloaded) {
			rc.overloaded = append(rc.overloaded, c)
		}
		return nil
	}
	now := rc.host.Clock.Base.Now()
	rc.won = append(rc.won, c)
	rc.host.Chooser.NoteWin(rc.work, c.Candidate, now.Sub(c.began))
	for _, i := range c.Shards {
		rc.shards[i].served = true
	}
	for k, rival := range rc.running {
		if rival.cancelled || !slices.ContainsFunc(rival.Shards, func(i int) bool { return rc.shards[i].served }) {
			continue
		}
		rival.cancelled = true
		rival.cancel()
		if k >= place || rival.IsDoubtful() {
			continue
		}
		if rival.paid {
			rc.host.Chooser.Refund(rc.work)
		}
		if !rc.awaitsWrite(rival) {
			rc.host.Chooser.NoteLoss(rival.Server, now)
		}
		rc.passOver(rival.Candidate)
	}
	return nil
}

// awaitsWrite reports whether a call is a view of a local leaseholder, which can only be waiting for a write in flight.
// That says nothing about this node, and avoiding it would send the reads of other records to another data centre.
func (rc *race[T]) awaitsWrite(c *call[T]) bool {
	if c.Server != rc.host.Server || rc.lengthy {
		return false
	}
	r := rc.shards[c.Shards[0]].Serving()
	return r != nil && r.ReadsLocally()
}

// isFinal reports whether a call's error ends its race. repeated means that the other replicas have been asked too.
func isFinal(err error, local, repeated bool) bool {
	switch {
	case errors.Is(err, base.ErrMoved), errors.Is(err, errIndexRebuilding):
		return true
	case errors.Is(err, record.ErrCollected), errors.Is(err, base.ErrUnknownQuery):
		return repeated // a newly copied replica lacks versions that the others still have
	case local:
		return !errors.Is(err, base.ErrNoReplica) && !errors.Is(err, base.ErrUnavailable)
	}
	return errors.Is(err, base.ErrBadPosition) || errors.Is(err, base.ErrTooBroad) || errors.Is(err, rpc.ErrPeerCodec)
}

func (rc *race[T]) passOver(c detour.Candidate) {
	if !slices.ContainsFunc(rc.passedOver, func(other detour.Candidate) bool { return other.Server == c.Server }) {
		rc.passedOver = append(rc.passedOver, c)
	}
}

// finish ends the calls that still run, and reports the nodes that were used and those that would have been better.
func (rc *race[T]) finish(ctx context.Context) {
	for _, c := range rc.running {
		c.cancelled = true
		c.cancel()
	}
	for len(rc.running) > 0 {
		_ = rc.settle(<-rc.ended) // a cancelled call has no error
	}
	for _, c := range rc.won {
		if c.Server == rc.host.Server {
			continue
		}
		if c.Server != rc.prefer { // otherwise the read continues one that has been counted
			rc.router.countRemote(c.Server)
		}
		rc.passedOver = slices.DeleteFunc(rc.passedOver, func(other detour.Candidate) bool {
			better := other.Preferred || other.SameCentre || other.RoundTrip <= c.RoundTrip
			if better = better && other.Server != c.Server; better {
				rc.host.NoteDetour(ctx, other.Server)
			}
			return better
		})
	}
}
