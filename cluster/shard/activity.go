package shard

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/consensus"
)

// errStuck means that the replica is waiting for its disk or for the log, and another replica should serve the request.
var errStuck = errors.New("cluster: the replica is stalled")

// activity tracks a replica's operations in progress so that the watchdog can detect stalls.
type activity struct {
	// Appending and Applying hold the uptime at which the current operation began, or 0 if idle.
	Appending, Applying atomic.Int64
	IsStuck             atomic.Bool
	// Noting tracks term and vote writes and log truncations, which also block raft's loop.
	Noting busyTimer
	Loop   mainLoop

	mu     sync.Mutex
	moving context.Context // cancelled when the replica gets stuck
	end    context.CancelFunc
}

// Mark records whether the replica's raft loop or apply loop is stuck on the disk.
func (p *activity) Mark(stuck bool) {
	if p.IsStuck.Load() == stuck {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.IsStuck.Store(stuck)
	if stuck && p.moving != nil {
		p.end()
	}
	if !stuck {
		p.moving = nil
	}
}

// UntilStuck returns a context that is also cancelled when the replica gets stuck, so that callers can fail over.
func (p *activity) UntilStuck(ctx context.Context) (context.Context, context.CancelFunc) {
	p.mu.Lock()
	if p.moving == nil {
		p.moving, p.end = context.WithCancel(context.Background())
		if p.IsStuck.Load() {
			p.end()
		}
	}
	moving := p.moving
	p.mu.Unlock()
	bound, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(moving, cancel)
	return bound, func() { stop(); cancel() }
}

// mainLoop tracks liveness probes of a replica's raft loop.
type mainLoop struct {
	Asked atomic.Int64  // uptime of the outstanding probe, or 0
	Last  time.Duration // uptime of the last probe; owned by the watchdog
}

const (
	// logWaitTimeout is how long a read waits for a follower to reach the leader's visible index. That normally takes one
	// message, but raft backs off for up to twenty seconds from a follower that was unreachable.
	logWaitTimeout = 500 * time.Millisecond
	// lagLasts is how long reads bypass the replica after such a timeout.
	lagLasts = time.Second
)

// lag records that a read timed out waiting for the log.
type lag struct {
	want  atomic.Uint64
	until atomic.Int64
}

// holds reports whether reads should still bypass a replica with the given visible index.
func (l *lag) holds(visible uint64, clock Clock) bool {
	return l.want.Load() > visible && clock.Now().UnixNano() < l.until.Load()
}

// awaitLog waits until an index is visible locally. It returns errStuck if another replica is likely to be faster.
func (r *Replica) awaitLog(ctx context.Context, visible uint64) error {
	if r.Visible.Load() >= visible {
		return nil
	}
	moving, done := r.Pace.UntilStuck(ctx)
	defer done()
	patient, cancel := context.WithTimeout(moving, logWaitTimeout)
	defer cancel()
	if r.Visible.Wait(patient, visible) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return Retry(ErrUnavailable, time.Second)
	}
	r.AsFollower.lag.until.Store(r.Host.Clock.Base.Now().Add(lagLasts).UnixNano())
	r.AsFollower.lag.want.Store(visible)
	return errors.Join(errStuck, Retry(ErrUnavailable, time.Second))
}

// busyTimer measures how long at least one of several possibly overlapping operations has been running. All of them are
// expected to be short.
type busyTimer struct {
	mu    sync.Mutex
	count int
	began time.Time
}

func (o *busyTimer) begin(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.count++; o.count == 1 {
		o.began = now
	}
}

func (o *busyTimer) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.count--
}

func (o *busyTimer) Since(now time.Time) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.count == 0 {
		return 0
	}
	return now.Sub(o.began)
}

// WatchedLog wraps a raft log to report operations to the watchdog, and to block appends while the disk is full.
type WatchedLog struct {
	consensus.Log
	Replica *Replica
}

// Append implements consensus.Log.
func (l WatchedLog) Append(first uint64, entries [][]byte) error {
	l.Replica.throttleCatchUp(entries)
	w, under := l.Replica.Host.Disk, &l.Replica.Pace.Appending
	began := w.Starts(under)
	defer func() { w.Ends(under, began, appendsOf) }()
	if err := w.WaitForLogSpace(l.Replica.Ctx); err != nil {
		return err
	}
	return l.Log.Append(first, entries)
}

// SetStable implements consensus.Log. Stable values are small, so it does not wait for disk space.
func (l WatchedLog) SetStable(key string, value []byte) error {
	l.Replica.Pace.Noting.begin(l.Replica.Host.Clock.Base.Now())
	defer l.Replica.Pace.Noting.end()
	return l.Log.SetStable(key, value)
}

// SetStables implements consensus.Log, as SetStable does.
func (l WatchedLog) SetStables(values map[string][]byte) error {
	l.Replica.Pace.Noting.begin(l.Replica.Host.Clock.Base.Now())
	defer l.Replica.Pace.Noting.end()
	return l.Log.SetStables(values)
}

// DeleteRange implements consensus.Log. It frees disk space, so it does not wait for any.
func (l WatchedLog) DeleteRange(first, last uint64) error {
	l.Replica.Pace.Noting.begin(l.Replica.Host.Clock.Base.Now())
	defer l.Replica.Pace.Noting.end()
	return l.Log.DeleteRange(first, last)
}

func appendsOf(p *SlowDetector) *Latencies { return &p.Appends }

func appliesOf(p *SlowDetector) *Latencies { return &p.Apply }
