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
	// proposalTrips is how many round trips to another data centre a proposal may take before it counts as slowed by the
	// cores. It travels to the leader, waits for the previous entry, is replicated, and reaches every holder of a lease.
	proposalTrips = 6
	// leastRate is a number of writes a second that any node can complete, so that a burst need not start from nothing.
	leastRate = 250
)

// limit decides how many writes may be in progress.
type limit struct {
	places    int
	adjusted  time.Time
	contended time.Time // the end of the last interval with contention
	completed int       // since adjusted
	perSecond float64   // moving average of completed writes
	roundTrip time.Duration
}

// due reports whether the limit should be adjusted.
func (l *limit) due(now time.Time) bool { return now.Sub(l.adjusted) >= interval }

// adjust ends an interval, given the number of writes that now hold a place.
func (l *limit) adjust(c *Config, now time.Time, held int) {
	elapsed := now.Sub(l.adjusted)
	weight := min(1, float64(elapsed)/float64(rateWindow))
	l.perSecond += weight * (float64(l.completed)/elapsed.Seconds() - l.perSecond)
	l.adjusted = now
	l.completed = 0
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

// floor returns the limit for contended cores. It allows each write one round trip before it is proposed.
func (l *limit) floor(c *Config) int {
	return max(1, c.Places()+int(l.perSecond*l.roundTrip.Seconds()))
}

// proposals returns the number of proposed writes that need no place. By Little's law, the writes that wait for another
// data centre number their rate times that wait. Any more are waiting for the cores that replicate and apply them.
func (l *limit) proposals() int {
	return int(max(l.perSecond, leastRate) * proposalTrips * l.roundTrip.Seconds())
}
