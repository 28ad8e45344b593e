package shard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/versions"
)

// pauseWatch notices pauses in the readings of the outside clock that the node takes anyway. The node's own look-ups
// and caches can then measure by its own clocks, and need no readings of their own.
//
// It compares each reading with an anchor, which it renews once in [base.PauseMemory]. Comparing neighbours instead
// would miss a series of short pauses.
type pauseWatch struct {
	// begun numbers the readings as they begin, and observed is the highest number that has been compared.
	begun, observed atomic.Uint64
	// latest is the reading that revealed the latest pause, or nil.
	latest atomic.Pointer[lease.Instant]
	// fails means that the last reading failed.
	fails atomic.Bool

	mu sync.Mutex
	// The anchor was taken between anchor.Own and anchorEnded.
	anchor      lease.Instant
	anchorEnded time.Time
}

// observe examines a reading that was taken between now.Own and ended.
func (w *pauseWatch) observe(number uint64, now lease.Instant, ended time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	paused := w.showsPause(now, ended) // also true for the first reading, before which nothing is known
	if paused {
		w.latest.Store(&lease.Instant{Own: ended, Outside: now.Outside, Series: now.Series})
	}
	if paused || now.Own.Sub(w.anchor.Own) > base.PauseMemory {
		w.anchor, w.anchorEnded = now, ended
	}
	w.observed.Store(max(w.observed.Load(), number))
}

// showsPause reports whether the outside clock has gained on the machine's own since the anchor, or has become unable
// to show that. w.mu must be held.
func (w *pauseWatch) showsPause(now lease.Instant, ended time.Time) bool {
	if w.anchor.Outside == 0 || now.Series != w.anchor.Series {
		return true
	}
	outside := now.Outside - w.anchor.Outside
	least, most := now.Own.Sub(w.anchorEnded), ended.Sub(w.anchor.Own)
	return outside > most+base.LongestUnseenPause || outside < least-base.LongestUnseenPause
}

// ageAtPause returns the time from an instant to the end of the latest pause, or 0 if that was noticed earlier.
func (w *pauseWatch) ageAtPause(at lease.Instant) time.Duration {
	pause := w.latest.Load()
	if pause == nil || !at.Own.Before(pause.Own) {
		return 0
	}
	return lease.Elapsed(at, *pause)
}

// MarkPauses returns a mark for a request that has arrived. It does not block.
func (t *Table) MarkPauses() base.PauseMark {
	g := &t.Host.pauses
	if g.timing == lease.OwnClocks {
		return base.PauseMark{}
	}
	control := t.ShardByID(0).Running()
	if control == nil {
		return base.PauseMark{Suspected: true}
	}
	if !g.covers(control) {
		return suspectPause(control)
	}
	if g.timing == lease.SameKernel || control.Group().Leadership.IsSoleVoter() {
		return base.PauseMark{} // the control group pauses with the node
	}
	latest := g.watch.latest.Load()
	justPaused := latest != nil && g.clock.Now().Sub(latest.Own) <= base.PauseMemory
	if justPaused || g.watch.fails.Load() {
		return suspectPause(control)
	}
	return base.PauseMark{Watched: true, Begun: g.watch.begun.Load(), Latest: latest}
}

// suspectPause returns a mark that is suspected. A leader of the previous release could not judge its index.
func suspectPause(control *Replica) base.PauseMark {
	if control.Host.Places.Version() < versions.Release11 {
		return base.PauseMark{Suspected: true}
	}
	return base.PauseMark{Suspected: true, Index: control.Visible.Load()}
}

// PausedSince reports whether a pause may have ended within [base.PauseMemory] before a mark, or since. It reads the
// outside clock only if no request has done that since the mark.
func (t *Table) PausedSince(ctx context.Context, mark base.PauseMark) bool {
	if !mark.Watched {
		return mark.Suspected
	}
	g := &t.Host.pauses
	if g.watch.observed.Load() <= mark.Begun && g.read(ctx).Outside == lease.Unreadable {
		return true
	}
	return g.watch.latest.Load() != mark.Latest
}
