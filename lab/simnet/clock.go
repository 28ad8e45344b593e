package simnet

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// Clock is the clock of a simulated machine. It can be shifted, run fast and stop. The product reads its clock at every
// step, so a test can also use the clock to stall goroutines. It is safe for concurrent use.
type Clock struct {
	began  time.Time
	uptime time.Duration          // the monotonic reading when it began
	stall  atomic.Pointer[func()] // called after each reading

	mu    sync.Mutex
	ahead time.Duration // the sum of all shifts
	// gained is the time that the clock had gained at the time since. From then on it gains the fraction fast.
	gained, since time.Duration
	fast          float64
	// If set, stoppedAt is the time at which the clock stopped.
	stoppedAt *time.Duration
}

// reading has the layout of time.Time. Times in a bubble have no monotonic reading, and package time cannot add one.
// Without it, shifting a clock would change measured durations, which happens on no real machine.
type reading struct {
	wall uint64 // isMonotonic, 33 bits of seconds since 1885, 30 bits of nanoseconds
	ext  int64  // nanoseconds since the process began
	loc  *time.Location
}

const (
	isMonotonic = 1 << 63
	secondsAt   = 30
	// before1970 is the number of seconds from 1885 to 1970.
	before1970 = (85*365 + 20) * 24 * 60 * 60
)

// NewClock returns a clock that shows the time of the bubble.
func NewClock() *Clock {
	zero := reading{wall: isMonotonic}
	return &Clock{began: time.Now(), uptime: time.Since(*(*time.Time)(unsafe.Pointer(&zero)))}
}

// Now implements shard.Clock.
func (c *Clock) Now() time.Time {
	now := c.Peek()
	if stall := c.stall.Load(); stall != nil && *stall != nil {
		(*stall)()
	}
	return now
}

// Peek returns the same time as Now, but does not call the function given to OnRead.
func (c *Clock) Peek() time.Time {
	passed := time.Since(c.began)
	c.mu.Lock()
	if c.stoppedAt != nil {
		passed = *c.stoppedAt
	}
	passed += c.gained + time.Duration(c.fast*float64(passed-c.since))
	shown := c.began.Add(passed + c.ahead)
	c.mu.Unlock()
	r := reading{isMonotonic | uint64(shown.Unix()+before1970)<<secondsAt | uint64(shown.Nanosecond()), int64(c.uptime + passed), time.Local}
	return *(*time.Time)(unsafe.Pointer(&r))
}

// After implements shard.Clock.
func (c *Clock) After(d time.Duration) <-chan time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.After(time.Duration(math.Ceil(float64(d) / (1 + c.fast))))
}

// Shift moves the wall clock forward, or back if by is negative. The monotonic reading is not affected.
func (c *Clock) Shift(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead += by
}

// RunFast makes the clock run faster by a fraction. The restore function ends that and corrects the wall clock.
func (c *Clock) RunFast(by float64) (restore func()) {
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

// Stop stops both readings, as a hypervisor does when it pauses a machine. After resume they continue from where they
// were. The clock must not be running fast.
func (c *Clock) Stop() (resume func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stoppedAt = new(time.Since(c.began))
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.gained -= time.Since(c.began) - *c.stoppedAt
		c.stoppedAt = nil
	}
}

// OnRead makes Now call stall after each reading. A nil function ends that.
func (c *Clock) OnRead(stall func()) { c.stall.Store(&stall) }
