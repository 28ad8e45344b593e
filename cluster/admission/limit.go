package admission

import "time"

const (
	// interval is the time between adjustments of the limit.
	interval = 10 * time.Millisecond
	// contendedWait is the wait for a core from which the cores count as contended.
	contendedWait = 500 * time.Microsecond
	// caution is how long after contention the limit grows slowly. An interval has few samples, and so may look calm by
	// chance.
	caution = 250 * time.Millisecond
	// headroom is how many times its floor, or the writes in progress, the limit may be. An unused limit would otherwise
	// grow until a flood could start all at once.
	headroom = 2
	// maxLimit bounds the limit while the cores keep up.
	maxLimit = 1 << 16
	// rateWindow is roughly the time over which the rate of writes is averaged.
	rateWindow = 500 * time.Millisecond
	// proposalTrips is how many round trips to the farthest data centre a write may take before it counts as slowed by
	// the cores. It needs one to reach every holder of a lease, and at most another to reach the leader. The third
	// lets proposals gather into larger entries.
	proposalTrips = 3
	// leastRate is a number of writes a second that any node can complete, so that a burst need not start from nothing.
	leastRate = 50
	// The floor holds what the node completes in floorTime, but at least one in floorDivisor of Config.Places.
	floorTime    = 80 * time.Millisecond
	floorDivisor = 2
	// The batched records in progress are limited to what the node completes in batchedTime, or to minBatched if that
	// is more. They therefore finish well within their deadline, however slow the node is.
	batchedTime = time.Second
	minBatched  = 256
)

// limit decides how many writes may be in progress.
type limit struct {
	places    int
	adjusted  time.Time
	contended time.Time // the end of the last interval with contention
	roundTrip time.Duration
	// writes and lately count a group of records once, and records counts each of them. Writes often finish together.
	// Each average is therefore over a longer time than the limits multiply it by, or they would raise themselves.
	writes, lately, records average
}

// average is a moving average of completions.
type average struct {
	completed int // in this interval
	perSecond float64
}

func (a *average) endInterval(elapsed, window time.Duration) {
	weight := min(1, float64(elapsed)/float64(window))
	a.perSecond += weight * (float64(a.completed)/elapsed.Seconds() - a.perSecond)
	a.completed = 0
}

// complete counts a finished write.
func (l *limit) complete(records int) {
	l.writes.completed++
	l.lately.completed++
	l.records.completed += records
}

// rate returns the writes per second. It rises quickly, so that a burst soon reaches full speed, and falls slowly, so
// that a short pause does not lower the limits.
func (l *limit) rate() float64 { return max(l.writes.perSecond, l.lately.perSecond) }

// due reports whether the limit should be adjusted.
func (l *limit) due(now time.Time) bool { return now.Sub(l.adjusted) >= interval }

// adjust ends an interval, given the number of writes that now hold a place.
func (l *limit) adjust(c *Config, now time.Time, held int) {
	elapsed := now.Sub(l.adjusted)
	l.writes.endInterval(elapsed, rateWindow)
	l.lately.endInterval(elapsed, max(2*floorTime, proposalTrips*l.roundTrip))
	l.records.endInterval(elapsed, 2*batchedTime)
	l.adjusted = now
	if c.RoundTrip != nil {
		l.roundTrip = c.RoundTrip()
	}
	switch {
	case c.CoreWait != nil && c.CoreWait() >= contendedWait:
		l.contended = now
		l.places = max(l.floor(c), min(l.places, held)/2)
	case now.Sub(l.contended) < caution:
		l.places += l.places/16 + 1
	default:
		l.places *= 2
	}
	l.places = min(l.places, headroom*max(l.floor(c), held), maxLimit)
}

// floor returns the limit for contended cores. Expensive writes get fewer places, because reads wait behind them.
func (l *limit) floor(c *Config) int {
	most := c.Places()
	return max(1, most/floorDivisor, min(most, int(l.rate()*floorTime.Seconds())))
}

// distant returns the number of waiting writes that need no place. By Little's law, the writes that wait for another
// data centre number their rate times that wait. Any more are waiting for the cores that replicate and apply them.
func (l *limit) distant() int {
	return int(proposalTrips * max(l.rate(), leastRate) * l.roundTrip.Seconds())
}

// batched returns the number of batched records that may be in progress.
func (l *limit) batched() int { return max(minBatched, int(l.records.perSecond*batchedTime.Seconds())) }
