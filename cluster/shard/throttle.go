package shard

import (
	"context"
	"math"
	"sync"
	"time"
)

// Throttle is how fast a node does what no client waits for: giving shards to other nodes,
// catching up with the log of a shard that it is given, making a search index anew. All of
// it together takes from one throttle, in bytes of records.
//
// It begins at the least rate. The more is done in time the faster it goes, and each wait
// that ends late halves it: who is woken late shares the processors with too much, and so
// do the requests of clients, on this node or on others of its machine. Latencies of
// requests were no measure: what is normal for them differs from node to node and by
// distance, and a node that is being filled has none.
//
// It is safe for concurrent use; nil lets everything through.
type Throttle struct {
	clock Clock

	mu sync.Mutex
	// most and least are bytes a second. Most is what an operator allows, least what is done
	// however busy the machine is.
	most, least float64
	rate        float64
	// paid is when all that was taken will have been paid for at the rate of its time.
	paid time.Time
}

const (
	// throttleRange is how much faster most is than least. With 1 MiB/s as the least, on five
	// nodes and their clients on two cores, reads keep their p99 within three times what it
	// was; with 2 MiB/s they did not always (2026-12-19).
	throttleRange = 32
	// throttleLate is how late a wait may end. A node's timers alone are up to four milliseconds
	// late, since it lets them be (restartTuned in cmd/vertebra). With two here an idle machine
	// looked busy, and copies went at the least rate for ever.
	throttleLate = 6 * time.Millisecond
	// throttleRise is how many bytes, all waited for in time, add the least rate once more.
	// A machine with cores to spare is at full speed after 120 MiB.
	throttleRise = 4 << 20
	// throttleBurst is how much of what was not used may be used later, and throttleDebt how
	// much of what was taken without waiting holds up the others.
	throttleBurst, throttleDebt = 50 * time.Millisecond, time.Second
	// throttleLeast is what a timer is worth.
	throttleLeast = time.Millisecond
)

// NewThrottle returns a throttle of so many bytes a second; below 0 is none.
func NewThrottle(bytesPerSecond int64, clock Clock) *Throttle {
	if bytesPerSecond <= 0 {
		return nil
	}
	most := float64(bytesPerSecond)
	return &Throttle{clock: clock, most: most, least: most / throttleRange, rate: most / throttleRange}
}

// SetMost changes how many bytes a second are allowed, of a throttle that there is. What is owed stays owed.
func (t *Throttle) SetMost(bytesPerSecond int64) {
	if t == nil || bytesPerSecond <= 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.most, t.least = float64(bytesPerSecond), float64(bytesPerSecond)/throttleRange
	t.rate = min(max(t.rate, t.least), t.most)
}

// Unhurried is the longest wait for work that may take as long as it takes.
const Unhurried time.Duration = math.MaxInt64

// Take waits until so many bytes may be worked on, for atMost at the longest, or for the
// context's end.
func (t *Throttle) Take(ctx context.Context, bytes int, atMost time.Duration) error {
	if t == nil {
		return context.Cause(ctx)
	}
	wait := min(t.reserve(bytes), atMost)
	if wait < throttleLeast {
		return context.Cause(ctx)
	}
	due := t.clock.Now().Add(wait)
	select {
	case <-t.clock.After(wait):
		t.judge(bytes, t.clock.Now().Sub(due))
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// reserve returns how long it takes until so many bytes more are paid for. Who takes more
// than there is waits for its own debt, in the order of taking.
func (t *Throttle) reserve(bytes int) (wait time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.clock.Now()
	if oldest := now.Add(-throttleBurst); t.paid.Before(oldest) {
		t.paid = oldest
	}
	cost := time.Duration(float64(bytes) / t.rate * float64(time.Second))
	wait = t.paid.Add(cost).Sub(now)
	t.paid = now.Add(min(wait, max(cost, throttleDebt)))
	return wait
}

// judge sets the rate by how late a wait has ended.
func (t *Throttle) judge(bytes int, late time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if late > throttleLate {
		t.rate = max(t.least, t.rate/2)
		return
	}
	t.rate = min(t.most, t.rate+t.least*float64(bytes)/throttleRise)
}

// headway tells how fast a shard's log grows, by what its leader says is visible. It is
// for one goroutine.
type headway struct {
	at        time.Time
	visible   uint64
	perSecond float64
}

// headwaySpan is how long growth is measured for.
const headwaySpan = time.Second

// note takes what is visible now, and returns how many entries a second were added.
func (h *headway) note(now time.Time, visible uint64) (perSecond float64) {
	if h.at.IsZero() {
		h.at, h.visible = now, visible
	}
	if passed := now.Sub(h.at); passed >= headwaySpan {
		h.perSecond = float64(visible-min(visible, h.visible)) / passed.Seconds()
		h.at, h.visible = now, visible
	}
	return h.perSecond
}
