package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/health"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// errFull means that there is no disk space for the log. Only a group that is closing sees it.
var errFull = errors.New("cluster: no disk space for the log")

// diskMonitor tracks the latency and free space of the node's disk, and blocks writes while it is full. It implements
// [shard.Disk]. It has no goroutine: the replicas report latencies, and the [watchdog] has it measure the rest.
type diskMonitor struct {
	fs         storage.FS
	dir        string
	clock      shard.Clock
	log        *slog.Logger
	thresholds health.DiskThresholds
	closing    func() bool // reports whether the node is closing

	contention contention
	readOnly   atomic.Bool // a copy of state.ReadOnly
	short      atomic.Bool // set while there is no space to spare for copies
	tight      atomic.Bool // likewise, for the log of an absent member
	// outOfSpace is set after a write fails for lack of space, regardless of the reported free space.
	outOfSpace atomic.Bool
	// abandoned is cancelled if the node closes while a write is waiting for space.
	abandoned context.Context
	abandon   context.CancelFunc

	mu                   sync.Mutex // guards the fields below
	detector             health.SlowDetector
	baseline             health.Baseline
	state                health.DiskState
	freeBytes, usedBytes uint64
	// spaceFreed is closed and replaced when disk space becomes available.
	spaceFreed chan struct{}
}

func newDiskMonitor(c *Config, closing func() bool) *diskMonitor {
	abandoned, abandon := context.WithCancel(context.Background())
	return &diskMonitor{
		fs:         c.FS,
		dir:        c.Dir,
		clock:      c.Clock,
		log:        c.Logger,
		thresholds: health.DiskThresholds{Floor: c.DiskFloorBytes},
		closing:    closing,
		abandoned:  abandoned,
		abandon:    abandon,
		detector:   health.SlowDetector{Rules: c.pace.WithDefaults()},
		spaceFreed: make(chan struct{}),
	}
}

// IsReadOnly implements [shard.Disk].
func (d *diskMonitor) IsReadOnly() bool { return d.readOnly.Load() }

// HasRoom implements [shard.Disk].
func (d *diskMonitor) HasRoom() bool { return !d.short.Load() }

// HasRoomForAbsent implements [shard.Disk].
func (d *diskMonitor) HasRoomForAbsent() bool { return !d.tight.Load() }

// CPUDelay implements [shard.Disk].
func (d *diskMonitor) CPUDelay() time.Duration { return d.contention.cpuDelay() }

// RecordAppend implements [shard.Disk].
func (d *diskMonitor) RecordAppend(now time.Time, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.detector.Appends.Add(now, took-d.CPUDelay())
}

// RecordApply implements [shard.Disk].
func (d *diskMonitor) RecordApply(now time.Time, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.detector.Apply.Add(now, took-d.CPUDelay())
}

// isQueued reports whether the appends since a time have taken much longer than they usually do.
func (d *diskMonitor) isQueued(now, since time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.baseline.DiskIsQueued(now, since, &d.detector.Appends)
}

// recordCoreWait records how long goroutines have recently waited for a core. Only one goroutine may call it.
func (d *diskMonitor) recordCoreWait(wait time.Duration) { d.contention.noteCoreWait(wait) }

// waits holds a duration for each operation on which a replica can get stuck.
type waits struct{ append, apply, raftLoop time.Duration }

// stuckAfter returns the waits after which a replica counts as stuck.
func (d *diskMonitor) stuckAfter() waits {
	d.mu.Lock()
	defer d.mu.Unlock()
	rules := d.detector.Rules
	rules.Stalled += d.CPUDelay()
	limits := waits{append: rules.Stalled, apply: rules.Stalled + rules.Apply, raftLoop: rules.LoopTimeout()}
	if d.state.Full {
		limits.append = 1 // on a full disk, any pending append is stuck
	}
	return limits
}

// assess records the longest waits in progress, and returns why the node counts as slow, or "" if it does not.
func (d *diskMonitor) assess(now time.Time, longest waits) health.QuarantineCause {
	d.mu.Lock()
	delay := d.CPUDelay()
	d.detector.Stall(longest.append-delay, longest.apply-delay, longest.raftLoop-delay)
	cause, began := d.detector.Check(now)
	length := d.detector.Quarantine.Length
	d.mu.Unlock()
	if began {
		d.log.Warn("this node is slow; giving up leadership temporarily", "cause", string(cause), "at_least", length)
	}
	return cause
}

// space returns the last measurement of the disk, in bytes.
func (d *diskMonitor) space() (free, used uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.freeBytes, d.usedBytes
}

// room returns the bytes that fit before the node stops accepting writes, unless the disk has no known size.
func (d *diskMonitor) room() (bytes uint64, known bool) {
	free, used := d.space()
	floor, _, _ := d.thresholds.Levels(free + used)
	return free - min(free, floor), free+used > 0
}

// writeAbandoned returns a channel that is closed if the node closes while a write is waiting for space.
func (d *diskMonitor) writeAbandoned() <-chan struct{} { return d.abandoned.Done() }

// Hangs reports whether the node has been stalled long enough to justify a transfer even to a slow node. An election
// takes several syncs, so when all disks are slow, transferring after every short stall lengthens the outage.
func (d *diskMonitor) Hangs() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(d.detector.AppendStalledBy, d.detector.ApplyStalledBy, d.detector.LoopStalledBy) >= 3*d.detector.Rules.Stalled
}

// stalledFor returns the age of the oldest unfinished append or apply.
func (d *diskMonitor) stalledFor() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(d.detector.AppendStalledBy, d.detector.ApplyStalledBy, 0)
}

// usage queries the file system instead of the store, which blocks while opening on a full disk.
func (d *diskMonitor) usage() (storage.DiskUsage, error) {
	return storage.DiskUsageOf(d.fs, d.dir)
}

// measureSpace measures free disk space and updates the read-only and full states.
func (d *diskMonitor) measureSpace() {
	usage, err := d.usage()
	if err != nil || usage.Total == 0 {
		return // an in-memory file system has no size
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	was := d.state
	d.state = d.thresholds.Next(was, usage.Available, usage.Total)
	if d.outOfSpace.Load() { // stay full until the blocked write can proceed
		d.state = health.DiskState{ReadOnly: true, Full: true}
	}
	d.freeBytes, d.usedBytes = usage.Available, usage.Total-min(usage.Available, usage.Total)
	d.readOnly.Store(d.state.ReadOnly)
	short := d.state.ReadOnly || usage.Available < d.thresholds.Spare(usage.Total)
	d.tight.Store(short || usage.Available < d.thresholds.SpareForAbsent(usage.Total))
	if wasShort := d.short.Swap(short); short && !wasShort {
		d.log.Warn("disk space is short; copies of busy shards may have to start again", "available_bytes", usage.Available)
	}
	if was.Full && !d.state.Full {
		close(d.spaceFreed)
		d.spaceFreed = make(chan struct{})
	}
	if was.ReadOnly != d.state.ReadOnly || was.Full != d.state.Full {
		d.log.Warn("disk space state changed", "read_only", d.state.ReadOnly, "takes_no_log", d.state.Full, "available_bytes", usage.Available)
	}
}

// awaitSpace is called by the store when a write fails for lack of space, and blocks other writes. It must not return
// until space is available, because pebble retries a WAL write once and then panics. A closing node therefore abandons
// the write.
func (d *diskMonitor) awaitSpace() {
	d.outOfSpace.Store(true)
	d.measureSpace()
	for {
		<-d.clock.After(loadEvery / 4)
		usage, err := d.usage()
		_, following, _ := d.thresholds.Levels(usage.Total)
		if (err != nil || usage.Available >= following) &&
			!errors.Is(storage.ProbeFreeSpace(d.fs, d.dir), storage.ErrNoSpace) {
			d.outOfSpace.Store(false)
			return
		}
		if d.closing() {
			d.abandon()
		}
	}
}

// WaitForLogSpace waits until there is space to append, or returns errFull if ctx is done first. It blocks instead of
// failing because raft deletes a conflicting suffix before it appends, and overestimates its last index if the append
// fails.
func (d *diskMonitor) WaitForLogSpace(ctx context.Context) error {
	for {
		d.mu.Lock()
		full, freed := d.state.Full, d.spaceFreed
		d.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return errFull
		}
	}
}
