package quota

import (
	"math"
	"sync"
	"time"
)

// counter is what one limit knows: what was let in here, and what elsewhere.
type counter struct {
	mu sync.Mutex
	// window is the interval that used is of, by its number since 1970.
	window, used int64
	// elsewhere is what other nodes let in, in the interval elsewhereWindow.
	elsewhereWindow, elsewhere int64
	// The bucket of spike arrest: what is in it, and since when.
	tokens float64
	filled time.Time
	// What was asked for here in this second and in the one before, and what is asked for
	// elsewhere in a second.
	second             int64
	asked, askedBefore int64
	demandElsewhere    float64
	// interval is the quota's that window is of.
	interval time.Duration
}

// remaining is what is left of a quota.
type remaining struct {
	rate  Rate
	left  int64
	reset time.Duration
}

// ask counts a request that may yet be refused: shares follow what is wanted.
func (c *counter) ask(now time.Time) {
	second := now.Unix()
	if second != c.second {
		c.askedBefore = 0
		if second == c.second+1 {
			c.askedBefore = c.asked
		}
		c.second, c.asked = second, 0
	}
	c.asked++
}

// demand is what is asked for here in a second: of the last one, sliding.
func (c *counter) demand(now time.Time) float64 {
	rest := 1 - float64(now.Nanosecond())/1e9
	switch now.Unix() - c.second {
	case 0:
		return float64(c.asked) + float64(c.askedBefore)*rest
	case 1:
		return float64(c.asked) * rest
	}
	return 0
}

// longestWait bounds what spike arrest tells anybody to wait: shares change meanwhile.
const longestWait = time.Minute

// takeSpike takes a request out of the bucket, or says how long to wait for one. The
// bucket is this node's share of the cluster's: what is asked for here of what is asked for
// anywhere.
func (c *counter) takeSpike(perSecond int, now time.Time) (wait time.Duration, ok bool) {
	share := 1.0
	if c.demandElsewhere > 0 {
		here := max(c.demand(now), 1)
		share = here / (here + c.demandElsewhere)
	}
	rate := float64(perSecond) * share
	holds := max(1, rate)
	if c.filled.IsZero() {
		c.tokens = holds
	} else {
		c.tokens = min(holds, c.tokens+rate*max(0, now.Sub(c.filled).Seconds()))
	}
	c.filled = now
	if c.tokens < 1-1e-9 { // ten tenths add up to a little less than one
		return min(longestWait, time.Duration(math.Ceil((1-c.tokens)/rate*float64(time.Second)))), false
	}
	c.tokens = max(0, c.tokens-1)
	return 0, true
}

// takeQuota takes a request out of the interval's, or says how long the interval lasts.
func (c *counter) takeQuota(rate Rate, now time.Time) (remaining, bool) {
	at := now.UnixNano()
	window := at / int64(rate.Interval)
	reset := time.Duration((window+1)*int64(rate.Interval) - at)
	if window != c.window {
		c.window, c.used, c.interval = window, 0, rate.Interval
	}
	left := int64(rate.Requests) - c.used
	if c.elsewhereWindow == window {
		left -= c.elsewhere
	}
	if left <= 0 {
		return remaining{rate, 0, reset}, false
	}
	c.used++
	return remaining{rate, left - 1, reset}, true
}

// spentAfter is how many seconds after its last request a bucket is as full as a new one.
const spentAfter = 10
