package consensus

import (
	"sync"
	"sync/atomic"
	"time"
)

// Stages breaks down a proposal's latency on the leader into consecutive phases.
type Stages struct {
	// Queue is the time until the proposal joined an entry.
	Queue time.Duration
	// Sync is the time until the entry was durable in the local log.
	Sync time.Duration
	// Quorum is the time until the entry was committed and all earlier ones were applied.
	Quorum time.Duration
	// Apply is the time that the state machine took for the batch containing the entry.
	Apply time.Duration
}

// stopwatch records sync times for Stages. It reads the clock only while a measured proposal is in flight.
type stopwatch struct {
	now   func() time.Time
	asked atomic.Int32 // entries in flight with a measured proposal

	mu    sync.Mutex
	syncs [syncsKept]synced // ring buffer of recent syncs
	next  int
}

// synced is when the log was durable up to an index.
type synced struct {
	last uint64
	at   time.Time
}

// syncsKept exceeds the number of appends between an entry's own and its result, which is at most maxInFlight plus a few
// markers.
const syncsKept = 4 * maxInFlight

// read returns the current time, or zero if nothing is being measured.
func (w *stopwatch) read() time.Time {
	if w.asked.Load() == 0 {
		return time.Time{}
	}
	return w.now()
}

// appended notes that the log is durable up to an index.
func (w *stopwatch) appended(last uint64) {
	at := w.read()
	if at.IsZero() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.syncs[w.next%syncsKept] = synced{last, at}
	w.next++
}

// measure starts recording if any proposal in pack requests it. The caller must call over when the entry completes.
func (w *stopwatch) measure(pack []*pending) (taken time.Time, over func()) {
	for _, p := range pack {
		if p.proposal.Measure {
			w.asked.Add(1)
			return w.now(), func() { w.asked.Add(-1) }
		}
	}
	return time.Time{}, func() {}
}

// stages returns the stages of a proposal that joined an entry at the given time, or nil if it is not measured. Sync
// times are clamped, because one may belong to another leader's entry at the same index.
func (w *stopwatch) stages(p Proposal, taken time.Time, entry *appliedEntry) *Stages {
	if !p.Measure {
		return nil
	}
	var durable time.Time
	w.mu.Lock()
	for _, s := range w.syncs {
		if s.last >= entry.index && (durable.IsZero() || s.at.Before(durable)) {
			durable = s.at
		}
	}
	w.mu.Unlock()
	if durable.Before(taken) {
		durable = taken
	}
	if durable.After(entry.began) { // an index is committed when a majority has it, this node or not
		durable = entry.began
	}
	return &Stages{
		Queue: taken.Sub(p.arrivedAt), Sync: durable.Sub(taken),
		Quorum: entry.began.Sub(durable), Apply: entry.ended.Sub(entry.began),
	}
}
