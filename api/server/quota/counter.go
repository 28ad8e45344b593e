package quota

import (
	"math"
	"sync"
	"time"
)

// counter tracks the local and remote usage of one limit.
type counter struct {
	mu sync.Mutex
	// used counts the requests admitted locally in window, which is numbered from the Unix epoch.
	window, used int64
	// elsewhere counts the requests that other nodes admitted in elsewhereWindow.
	elsewhereWindow, elsewhere int64
	// The spike limit's token bucket, and the time of its last refill.
	tokens float64
	filled time.Time
	// Local attempts in the current and previous seconds, and remote attempts per second.
	second             int64
	asked, askedBefore int64
	demandElsewhere    float64
	// interval is the length of a window.
	interval time.Duration
}

// remaining is the unused part of a quota.
type remaining struct {
	rate  Rate
	left  int64
	reset time.Duration
}

// countAttempt counts an attempt. Rejected attempts count too, because each node's share follows its demand.
func (c *counter) countAttempt(now time.Time) {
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

// demand estimates the local attempts in the last second, with a sliding window.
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

// longestWait caps the retry delay for a spike limit, because shares change quickly.
const longestWait = time.Minute

// takeSpike takes a token from the bucket, or returns the time until one is available. The node's share of the
// cluster-wide rate equals its share of the demand.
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
	if c.tokens < 1-1e-9 { // allow for floating-point rounding
		return min(longestWait, time.Duration(math.Ceil((1-c.tokens)/rate*float64(time.Second)))), false
	}
	c.tokens = max(0, c.tokens-1)
	return 0, true
}

// takeQuota charges a request to the current window, or returns false if the quota is exhausted.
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

// spentAfter is the number of idle seconds after which a bucket is treated as full.
const spentAfter = 10
