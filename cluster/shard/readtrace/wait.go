package readtrace

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Times holds a duration for each cause.
type Times [Causes]time.Duration

// Sum returns the total of all causes.
func (t *Times) Sum() (sum time.Duration) {
	for _, d := range t {
		sum += d
	}
	return sum
}

// Breakdown divides the duration of a request among the causes.
type Breakdown struct {
	// Local is the time on this node, and Remote the time that other nodes have reported.
	Local, Remote Times
	// Server is the other node for which the request waited longest, or "".
	Server string
	// Avoided lists the nodes that the request went around.
	Avoided []string
	// RoundTrips counts the calls, confirmations and proposals that were made one after another.
	RoundTrips int
}

// Of returns the time of the given causes on all nodes.
func (b *Breakdown) Of(causes ...Cause) (sum time.Duration) {
	for _, c := range causes {
		sum += b.Local[c] + b.Remote[c]
	}
	return sum
}

// ledger accounts for a request's waits, which may nest or run in parallel. Each instant is charged to at most one
// cause, so the times never add up to more than the request took. What is learned only at the end of a wait, such as
// another node's report, moves time between causes and adds none.
type ledger struct {
	mu sync.Mutex
	Breakdown
	open    [Causes]int32 // the waits in progress
	settled time.Time     // the time up to which they have been charged
	longest time.Duration // the wait for Server
}

// openLedger returns the trace's ledger, which it creates if necessary.
func (t *Trace) openLedger() *ledger {
	if t.ledger.Load() == nil {
		t.ledger.CompareAndSwap(nil, new(ledger))
	}
	return t.ledger.Load()
}

// lock locks the ledger, and charges the time since it was last locked.
func (l *ledger) lock() {
	l.mu.Lock()
	now := time.Now()
	for c := Causes - 1; c > Unaccounted; c-- {
		if l.open[c] > 0 {
			l.Local[c] += now.Sub(l.settled)
			break
		}
	}
	l.settled = now
}

// Wait is a wait in progress, which must be ended once. The zero value records nothing.
type Wait struct {
	ledger *ledger
	cause  Cause
	began  time.Time
	// before is the cause's time when the wait began.
	before time.Duration
}

// Begin starts a wait in the trace of ctx. The first one allocates, so call it only when the request has to block.
func Begin(ctx context.Context, c Cause) Wait {
	t := From(ctx)
	if t == nil {
		return Wait{}
	}
	l := t.openLedger()
	l.lock()
	defer l.mu.Unlock()
	if l.open[c] == 0 && (c == Peer || c == Confirmation || c == Replication) {
		l.RoundTrips++
	}
	l.open[c]++
	return Wait{ledger: l, cause: c, began: l.settled, before: l.Local[c]}
}

// IsTraced reports whether the wait is being recorded.
func (w Wait) IsTraced() bool { return w.ledger != nil }

// End ends the wait.
func (w Wait) End() { w.EndFor("") }

// EndFor ends a wait for a server, which may be "".
func (w Wait) EndFor(server string) {
	l := w.ledger
	if l == nil {
		return
	}
	l.lock()
	defer l.mu.Unlock()
	l.open[w.cause]--
	if took := l.settled.Sub(w.began); server != "" && took > l.longest {
		l.Server, l.longest = server, took
	}
}

// All stands for the whole of a wait in [Wait.Reassign].
const All time.Duration = 1<<63 - 1

// Reassign moves up to d of the wait's time so far to another cause.
func (w Wait) Reassign(to Cause, d time.Duration) {
	l := w.ledger
	if l == nil || d <= 0 {
		return
	}
	l.lock()
	defer l.mu.Unlock()
	taken := w.take(d)
	l.Local[to] += taken
}

// BlameLeader reassigns a wait for a leader that has failed. A request that ends first shows no such failure.
func (w Wait) BlameLeader(ctx context.Context) {
	if ctx.Err() == nil {
		w.Reassign(Election, All)
	}
}

// Explain replaces part of the wait's time so far with the times that another node has reported.
func (w Wait) Explain(remote *Times) {
	l := w.ledger
	if l == nil {
		return
	}
	l.lock()
	defer l.mu.Unlock()
	for c := len(remote) - 1; c >= 0; c-- {
		l.Remote[c] += w.take(remote[c])
	}
}

// take removes up to d from what the wait's cause has been charged since the wait began. The ledger must be locked.
func (w Wait) take(d time.Duration) time.Duration {
	charged := &w.ledger.Local[w.cause]
	d = max(0, min(d, *charged-w.before))
	*charged -= d
	return d
}

// shortestStep is the duration below which [Trace.Since] assumes that a step did not block.
const shortestStep = 500 * time.Microsecond

// Since records a finished step that rarely blocks, unless it was quick. It omits any part of the step that may already
// have been charged.
func (t *Trace) Since(c Cause, began time.Time) {
	if t == nil || time.Since(began) < shortestStep {
		return
	}
	l := t.openLedger()
	l.mu.Lock()
	defer l.mu.Unlock()
	if began.Before(l.settled) {
		began = l.settled
	}
	l.settled = time.Now()
	l.Local[c] += l.settled.Sub(began)
}

// NoteAvoided records that the request has gone around a node.
func (t *Trace) NoteAvoided(node string) {
	if t == nil {
		return
	}
	l := t.openLedger()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.Avoided, node) {
		l.Avoided = append(l.Avoided, node)
	}
}

// AddReadTime records time spent in [Store].
func (t *Trace) AddReadTime(d time.Duration) {
	if t != nil {
		t.storeMicros.Add(uint32(d.Microseconds()))
	}
}

// Breakdown returns the times of a request that has taken total until now. They add up to total.
func (t *Trace) Breakdown(total time.Duration) (b Breakdown) {
	if l := t.ledger.Load(); l != nil {
		l.lock()
		b = l.Breakdown
		l.mu.Unlock()
	}
	// A wait that is still open has gone on since total was measured.
	left := total
	for _, times := range [...]*Times{&b.Remote, &b.Local} {
		for c := range times {
			times[c] = min(times[c], left)
			left -= times[c]
		}
	}
	// Blocks may have been read in parallel, or during a wait.
	b.Local[Store] = min(left, time.Duration(t.storeMicros.Load())*time.Microsecond)
	b.Local[Unaccounted] = left - b.Local[Store]
	return b
}
