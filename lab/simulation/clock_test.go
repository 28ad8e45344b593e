package simulation

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// clock is a machine's clock, which may be set and may run fast. The product reads it at every step of its work, so it is
// also where a goroutine is made to stand still.
type clock struct {
	began  time.Time
	uptime time.Duration          // the monotonic reading when it began
	stall  atomic.Pointer[func()] // is called after each reading

	mu    sync.Mutex
	ahead time.Duration // by which it was set
	// gained is what it had gained by running fast at the time since, and fast how much it gains in each second from then on.
	gained, since time.Duration
	fast          float64
}

// reading is package time's own form of a time.Time. In a bubble times have no monotonic reading, and the package has no
// function that makes one; without it a clock that is set would change durations, as on no machine.
type reading struct {
	wall uint64 // isMonotonic, 33 bits of seconds since 1885, 30 bits of nanoseconds
	ext  int64  // nanoseconds since the process began
	loc  *time.Location
}

const (
	isMonotonic = 1 << 63
	secondsAt   = 30
	// before1970 is the seconds from 1885 on.
	before1970 = (85*365 + 20) * 24 * 60 * 60
)

func newClock() *clock {
	zero := reading{wall: isMonotonic}
	return &clock{began: time.Now(), uptime: time.Since(*(*time.Time)(unsafe.Pointer(&zero)))}
}

// Now implements shard.Clock.
func (c *clock) Now() time.Time {
	now := c.read()
	if stall := c.stall.Load(); stall != nil && *stall != nil {
		(*stall)()
	}
	return now
}

// read returns what the wall clock shows, with a monotonic reading that goes on as before when that is set.
func (c *clock) read() time.Time {
	passed := time.Since(c.began)
	c.mu.Lock()
	passed += c.gained + time.Duration(c.fast*float64(passed-c.since))
	shown := c.began.Add(passed + c.ahead)
	c.mu.Unlock()
	r := reading{isMonotonic | uint64(shown.Unix()+before1970)<<secondsAt | uint64(shown.Nanosecond()), int64(c.uptime + passed), time.Local}
	return *(*time.Time)(unsafe.Pointer(&r))
}

// After implements shard.Clock.
func (c *clock) After(d time.Duration) <-chan time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.After(time.Duration(math.Ceil(float64(d) / (1 + c.fast))))
}

// set sets the clock forward, or back.
func (c *clock) set(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead += by
}

// hurry has the clock run faster by a share. When that is mended it is set back by what it has gained.
func (c *clock) hurry(by float64) (mend func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fast, c.since = by, time.Since(c.began)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		gained := time.Duration(c.fast * float64(time.Since(c.began)-c.since))
		c.gained, c.ahead, c.fast = c.gained+gained, c.ahead-gained, 0
	}
}

// stalls has every goroutine that reads the clock call a function; nil ends that.
func (c *clock) stalls(stall func()) { c.stall.Store(&stall) }
