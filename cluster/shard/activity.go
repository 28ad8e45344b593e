package shard

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus"
)

// errStuck means that the replica is waiting for its disk or for the log, and another replica should serve the request.
var errStuck = errors.New("cluster: the replica is stalled")

// activity tracks a replica's operations in progress so that the watchdog can detect stalls.
type activity struct {
	appending, applying operation
	// metadata tracks term and vote writes and log truncations, which also block raft's loop.
	metadata  busyTimer
	probe     operation     // the outstanding probe of the raft loop
	lastProbe time.Duration // an uptime; owned by the caller of ProbeRaftLoop
	stuck     atomic.Bool   // written under mu
	stalled   atomic.Int64  // the total duration of the finished appends that were stalls

	mu     sync.Mutex
	moving context.Context // cancelled when the replica gets stuck
	end    context.CancelFunc
}

// MarkStuck records whether the replica's raft loop or apply loop is stuck on the disk.
func (r *Replica) MarkStuck(stuck bool) {
	p := &r.activity
	if p.stuck.Load() == stuck {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stuck.Store(stuck)
	if stuck && p.moving != nil {
		p.end()
	}
	if !stuck {
		p.moving = nil
	}
}

// UntilStuck returns a context that is also cancelled when the replica gets stuck, so that callers can fail over.
func (r *Replica) UntilStuck(ctx context.Context) (context.Context, context.CancelFunc) {
	p := &r.activity
	p.mu.Lock()
	if p.moving == nil {
		p.moving, p.end = context.WithCancel(context.Background())
		if p.stuck.Load() {
			p.end()
		}
	}
	moving := p.moving
	p.mu.Unlock()
	bound, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(moving, cancel)
	return bound, func() { stop(); cancel() }
}

// DiskWaits returns how long the replica's current log write and apply have been running, or 0 if there is none.
func (r *Replica) DiskWaits(now time.Time) (appending, applying time.Duration) {
	p, uptime := &r.activity, r.Host.Uptime(now)
	return max(p.appending.age(uptime), p.metadata.age(now)), p.applying.age(uptime)
}

// loopProbeInterval is the interval between probes of a leader's raft loop.
const loopProbeInterval = 500 * time.Millisecond

// ProbeRaftLoop probes a leader's raft loop periodically and returns the age of the outstanding probe, if any.
// Followers are not probed, because they block legitimately while installing a snapshot or waiting for disk space. Only
// one goroutine may call it.
func (r *Replica) ProbeRaftLoop(now time.Time) time.Duration {
	group, p, uptime := r.Group(), &r.activity, r.Host.Uptime(now)
	if group == nil || !group.IsLeader() {
		return 0
	}
	if p.probe.began.Load() != 0 {
		return p.probe.age(uptime)
	}
	if uptime-p.lastProbe >= loopProbeInterval {
		p.lastProbe = p.probe.begin(r.Host)
		group.PingMainLoop(func() { p.probe.began.Store(0) })
	}
	return 0
}

// operation times an operation of which only one runs at a time.
type operation struct {
	began atomic.Int64 // an uptime, or 0 if idle
}

// begin marks the operation as running and returns the uptime.
func (o *operation) begin(h *Host) time.Duration {
	at := max(h.Uptime(h.Clock.Base.Now()), 1)
	o.began.Store(int64(at))
	return at
}

// end marks the operation as finished, and returns the time and its duration.
func (o *operation) end(h *Host, began time.Duration) (now time.Time, took time.Duration) {
	now = h.Clock.Base.Now()
	o.began.Store(0)
	return now, h.Uptime(now) - began
}

// age returns how long the operation has been running, or 0 if it is idle.
func (o *operation) age(uptime time.Duration) time.Duration {
	began := o.began.Load()
	if began == 0 {
		return 0
	}
	return max(uptime-time.Duration(began), 0)
}

const (
	// logWaitTimeout is how long a read waits for a follower to reach the leader's visible index. That normally takes one
	// message, but raft backs off for up to twenty seconds from a follower that was unreachable.
	logWaitTimeout = 500 * time.Millisecond
)

// AwaitLog waits until an index is visible locally. It returns errStuck if another replica is likely to be faster.
func (r *Replica) AwaitLog(ctx context.Context, visible uint64) error {
	if r.Visible.Load() >= visible {
		return nil
	}
	moving, done := r.UntilStuck(ctx)
	defer done()
	bounded, cancel := context.WithTimeout(moving, logWaitTimeout)
	defer cancel()
	if r.awaitVisible(bounded, visible, readtrace.CatchUp) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return base.Retry(base.ErrUnavailable, time.Second)
	}
	return errors.Join(errStuck, base.Retry(base.ErrUnavailable, time.Second))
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

func (o *busyTimer) age(now time.Time) time.Duration {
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
	h, appending := l.Replica.Host, &l.Replica.activity.appending
	began := appending.begin(h)
	defer func() {
		now, took := appending.end(h, began)
		if h.isStall(took) {
			l.Replica.activity.stalled.Add(int64(took))
		}
		h.Disk.RecordAppend(now, took)
	}()
	if err := h.Disk.WaitForLogSpace(l.Replica.Ctx); err != nil {
		return err
	}
	return l.Log.Append(first, entries)
}

// SetStable implements consensus.Log. Stable values are small, so it does not wait for disk space.
func (l WatchedLog) SetStable(key string, value []byte) error {
	l.Replica.activity.metadata.begin(l.Replica.Host.Clock.Base.Now())
	defer l.Replica.activity.metadata.end()
	return l.Log.SetStable(key, value)
}

// SetStables implements consensus.Log, as SetStable does.
func (l WatchedLog) SetStables(values map[string][]byte) error {
	l.Replica.activity.metadata.begin(l.Replica.Host.Clock.Base.Now())
	defer l.Replica.activity.metadata.end()
	return l.Log.SetStables(values)
}

// DeleteRange implements consensus.Log. It frees disk space, so it does not wait for any.
func (l WatchedLog) DeleteRange(first, last uint64) error {
	l.Replica.activity.metadata.begin(l.Replica.Host.Clock.Base.Now())
	defer l.Replica.activity.metadata.end()
	return l.Log.DeleteRange(first, last)
}
