package jobs

import (
	"cmp"
	"slices"
	"time"

	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

const (
	// minTimerBackoff and maxTimerBackoff bound the exponential backoff of a failed timer, in microseconds of cluster time.
	minTimerBackoff = 100_000
	maxTimerBackoff = 60_000_000
	// parkedLater is the delay after ErrLater.
	parkedLater = 1_000_000
	// parkedTries is the number of failures after which drains stop waiting for a timer.
	parkedTries = 5
	// jobFresh is how long drains wait for a running job. It is real time, because a drain follows a jump of the cluster clock.
	jobFresh = 5 * time.Second
	// jobCheck is how often the loop wakes while a job runs, in microseconds.
	jobCheck = 1_000_000
	// parkedLimit is the maximum number of parked timers. Any others are found by a rescan a minute later.
	parkedLimit = 10_000
)

// parkedTimers holds the timers that await a retry or have a running job. It is keyed by record rather than version.
// Otherwise a frequently rewritten record could run several jobs at once and never accumulate failures.
type parkedTimers struct {
	by map[record.Key]parking
	// next is the time of the earliest retry or rescan.
	next int64
	// passed is the earliest due time that exceeded parkedLimit, and passedAt is when to rescan from it.
	passed, passedAt int64
}

// parking holds a timer's due time, failure count and retry time. While a job runs, until is never and began is the
// job's start by the local clock. meanwhile is then the earliest other due time that the scan has seen for the record.
// seenAgain means that it has seen the same due time, which may have been set again after the job's transaction.
type parking struct {
	due              int64
	tries            int
	until, meanwhile int64
	began            time.Time
	seenAgain        bool
}

func newParkedTimers() parkedTimers {
	return parkedTimers{by: map[record.Key]parking{}, next: never, passed: never, passedAt: never}
}

// take reports whether a timer found by the scan should run now, which is so unless its record is parked. A timer with
// a new due time replaces the parked one and becomes ready, or waits if a job is running.
func (p *parkedTimers) take(t timer, now int64) bool {
	parked, known := p.by[t.key]
	switch {
	case !known:
		return true
	case parked.until == never && parked.due == t.due:
		parked.seenAgain = true
	case parked.until == never:
		parked.meanwhile = min(parked.meanwhile, t.due)
	case parked.due != t.due:
		parked = parking{due: t.due, until: now}
		p.next = min(p.next, now)
	}
	p.by[t.key] = parked
	return false
}

// behind returns the due time from which to rescan because another timer of the record was skipped while its job ran,
// or never.
func (p *parkedTimers) behind(key record.Key) int64 {
	if parked, known := p.by[key]; known && parked.until == never && parked.meanwhile != never {
		if parked.seenAgain {
			return min(parked.due, parked.meanwhile)
		}
		return parked.meanwhile
	}
	return never
}

// finish removes a timer that has succeeded. If the scan saw only that timer again while its job ran, it becomes ready
// once more, which does nothing unless it is still due. A rescan would pass the other running jobs, each of which would
// then cause a rescan too.
func (p *parkedTimers) finish(t timer, now int64) {
	parked := p.by[t.key]
	p.free(t)
	if parked.seenAgain && parked.meanwhile == never {
		p.rest(t, now, 0)
	}
}

func (p *parkedTimers) free(t timer) { delete(p.by, t.key) }

// keep parks a timer until its job finishes.
func (p *parkedTimers) keep(t timer, now int64, began time.Time) {
	p.by[t.key] = parking{due: t.due, tries: p.by[t.key].tries, until: never, began: began, meanwhile: never}
	p.next = min(p.next, now+jobCheck)
}

// rest parks a timer briefly without counting a failure.
func (p *parkedTimers) rest(t timer, now, long int64) {
	p.by[t.key] = parking{due: t.due, tries: p.by[t.key].tries, until: now + long}
	p.next = min(p.next, now+long)
}

// park schedules the retry of a failed timer.
func (p *parkedTimers) park(t timer, now int64) {
	tries := p.by[t.key].tries + 1
	p.free(t)
	if tries == 1 && len(p.by) >= parkedLimit {
		p.passed, p.passedAt = min(p.passed, t.due), min(p.passedAt, now+maxTimerBackoff)
		p.next = min(p.next, p.passedAt)
		return
	}
	rest := pacing.Backoff(minTimerBackoff*time.Microsecond, maxTimerBackoff*time.Microsecond, tries-1).Microseconds()
	p.by[t.key] = parking{due: t.due, tries: tries, until: now + rest}
	p.next = min(p.next, now+rest)
}

// ready returns up to most timers whose retry time has come, in order of due time. They stay parked so that the scan
// does not return them too. A retry time beyond the maximum backoff means that the clock was set back, and counts as
// ready.
func (p *parkedTimers) ready(now int64, most int) (rested []timer) {
	if p.next > now && p.next <= now+maxTimerBackoff {
		return nil
	}
	p.next = p.passedAt
	for key, parked := range p.by {
		switch {
		case parked.until == never:
			p.next = min(p.next, now+jobCheck)
		case parked.until <= now || parked.until > now+maxTimerBackoff:
			rested = append(rested, timer{due: parked.due, key: key})
		default:
			p.next = min(p.next, parked.until)
		}
	}
	slices.SortFunc(rested, func(a, b timer) int { return cmp.Compare(a.due, b.due) })
	if len(rested) > most {
		rested, p.next = rested[:most], now
	}
	return rested
}

// forgotten returns the due time from which to rescan for timers that exceeded parkedLimit, or never if no rescan is
// due.
func (p *parkedTimers) forgotten(now int64) int64 {
	if p.passedAt > now && p.passedAt <= now+maxTimerBackoff || p.passed == never {
		return never
	}
	passed := p.passed
	p.passed, p.passedAt = never, never
	return passed
}

// earliest returns the earliest due time of any parked timer.
func (p *parkedTimers) earliest() int64 {
	earliest := p.passed
	for _, parked := range p.by {
		earliest = min(earliest, parked.due)
	}
	return earliest
}

// fresh reports whether a drain should keep waiting for a parked timer, because it has failed only a few times or its
// job started recently.
func (p *parkedTimers) fresh(now time.Time) bool {
	for _, parked := range p.by {
		begun := parked.until != never || now.Sub(parked.began) < jobFresh
		if begun && parked.tries < parkedTries {
			return true
		}
	}
	return false
}
