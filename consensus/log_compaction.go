package consensus

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
)

// compactor compacts the log when it has grown by enough entries or bytes. Raft's own trigger counts only entries, and
// during a bulk load 16,000 of them are gigabytes.
//
// A compaction keeps the longer of these suffixes:
//
//   - the trailing entries, for slow followers
//   - what Config.KeepFrom or KeepForArchive asks for, if that is within the limits for retention
//   - what Config.KeepForAbsent asks for
//
// Config.KeepForCopy postpones the whole compaction. Both it and KeepForAbsent can fill a disk, which stops the writes
// that trigger compaction, so the compactor asks them again every copyRecheck.
type compactor struct {
	*core
	due chan struct{} // capacity 1

	mu             sync.Mutex
	entries, bytes uint64 // since the last compaction
	// fitsFrom is the first entry that was within Limits.TrailingBytes when the log was last measured, or 0 if all were.
	fitsFrom uint64
	measured bool
}

// copyRecheck is the interval at which a log that is retained for another member is reconsidered.
const copyRecheck = 2 * time.Second

// If deleted entries still take freeBytes on disk when nothing has been deleted for freeDelay, the log frees their
// space. That is more than an ordinary compaction deletes, so it is mostly needed after a member's absence.
const (
	freeDelay = 5 * time.Second
	freeBytes = 256 << 20
)

func (c *compactor) count(entries, bytes int) {
	limits := c.config.sharedLimits()
	c.mu.Lock()
	c.entries += uint64(entries)
	c.bytes += uint64(bytes)
	over := c.entries >= limits.SnapshotEntries || c.bytes >= limits.SnapshotBytes
	c.mu.Unlock()
	if over {
		signal(c.due)
	}
}

func signal(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}

func (c *compactor) compactWhenDue() {
	var free <-chan time.Time
	for {
		firstBefore, _ := c.logs.FirstIndex()
		var recheck <-chan time.Time
		if c.config.KeepForAbsent != nil && c.mayRetain() {
			recheck = c.config.Clock.After(copyRecheck)
		}
		select {
		case <-c.due:
			c.compact()
		case <-recheck:
			if err := c.release(); err != nil && c.ctx.Err() == nil {
				c.config.Logger.Info("log compaction failed; will retry", "error", err)
			}
		case <-free:
			if err := c.config.Log.FreeDeleted(c.ctx, freeBytes); err != nil && c.ctx.Err() == nil {
				c.config.Logger.Info("the space of deleted log entries was not freed", "error", err)
			}
		case <-c.ctx.Done():
			return
		}
		if first, _ := c.logs.FirstIndex(); first != firstBefore {
			free = c.config.Clock.After(freeDelay)
		}
	}
}

// unneeded returns the index through which the last compaction would have deleted the log if nothing had retained it.
func (c *compactor) unneeded() uint64 {
	snapshot := c.logs.compactable()
	through := snapshot - min(snapshot, c.config.Limits.TrailingEntries+1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fitsFrom > 0 {
		through = max(through, min(c.fitsFrom, snapshot)-min(snapshot, 1))
	}
	return through
}

// mayRetain reports whether the log may have entries that the last compaction kept only because they were asked for.
// After a restart, that is unknown until the log has been measured.
func (c *compactor) mayRetain() bool {
	first, _ := c.logs.FirstIndex()
	if first == 0 || first >= c.logs.compactable() {
		return false
	}
	return !c.isMeasured() || first <= c.unneeded()
}

func (c *compactor) isMeasured() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.measured
}

// measureTrailing returns the first entry that is within the limit on trailing bytes, or 0 if all are. It reads no
// entry before from.
func (c *compactor) measureTrailing(from uint64, limits Limits) (uint64, error) {
	if err := c.logs.measure(from, limits.TrailingBytes); err != nil {
		return 0, err
	}
	fitsFrom := c.logs.fitting(limits.TrailingBytes)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fitsFrom, c.measured = fitsFrom, true
	return fitsFrom, nil
}

// release deletes the entries that the last compaction retained and that are no longer asked for.
func (c *compactor) release() error {
	if !c.isMeasured() {
		if _, err := c.measureTrailing(c.unneeded(), c.config.sharedLimits()); err != nil {
			return err
		}
	}
	if !c.mayRetain() || c.isHeld() {
		return nil
	}
	return c.logs.compact(c.unneeded())
}

// compact takes a snapshot. After a failure, the next attempt is due after half the usual growth.
func (c *compactor) compact() {
	err := c.Snapshot()
	for errors.Is(err, ErrReplicaNeedsLog) && pacing.SleepOn(c.ctx, c.config.Clock, copyRecheck) {
		err = c.Snapshot()
	}
	if err == nil {
		return
	}
	limits := c.config.sharedLimits()
	c.mu.Lock()
	c.entries += limits.SnapshotEntries / 2
	c.bytes += limits.SnapshotBytes / 2
	c.mu.Unlock()
	c.config.Logger.Info("log compaction failed; will retry", "error", err)
}

func (c *compactor) isHeld() bool { return c.config.KeepForCopy != nil && c.config.KeepForCopy(c.ctx) }

// Snapshot flushes the state and compacts the log, keeping a tail for slow followers. It runs automatically when the
// log has grown by Limits.SnapshotEntries or SnapshotBytes. It returns nil if there is nothing new, and
// [ErrReplicaNeedsLog] during a copy.
func (c *compactor) Snapshot() error {
	if err := c.closedErr(); err != nil {
		return err
	}
	if c.isHeld() {
		return ErrReplicaNeedsLog
	}
	c.mu.Lock()
	c.entries, c.bytes = 0, 0
	c.mu.Unlock()
	limits, last := c.config.sharedLimits(), c.LastIndex()
	from, err := c.measureTrailing(last-min(last, limits.TrailingEntries), limits)
	if err == nil {
		err = c.measureRetained(limits, last)
	}
	if err != nil {
		return fmt.Errorf("consensus: measuring the log: %w", err)
	}
	settings := c.raft.ReloadableConfig()
	settings.TrailingLogs = limits.TrailingEntries
	if from > 0 {
		settings.TrailingLogs = min(settings.TrailingLogs, max(last+1, from)-from)
	}
	if err := c.raft.ReloadConfig(settings); err != nil {
		return fmt.Errorf("consensus: configuring raft: %w", err)
	}
	if err := c.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("consensus: snapshot: %w", err)
	}
	return nil
}

// measureRetained makes sure that the sizes are known of all entries that a compaction may retain within a limit.
func (c *compactor) measureRetained(limits Limits, last uint64) (err error) {
	for _, needs := range []func() uint64{c.config.KeepFrom, c.config.KeepForArchive} {
		if needs == nil || err != nil {
			continue
		}
		if from := needs(); from > 0 && last < from+limits.RetainedEntries {
			err = c.logs.measure(from, limits.RetainedBytes)
		}
	}
	return err
}

// compactionLimit lowers raft's compaction point to retain the entries that the backup archive or a lagging member
// needs. Beyond the limits for retention nothing extra is kept for either, because a partial range is useless. The log
// for an absent member has its own limit.
func (c *compactor) compactionLimit(to, last uint64) uint64 {
	if c.config.KeepForAbsent != nil {
		if from := c.config.KeepForAbsent(); from > 0 {
			to = min(to, from-1)
		}
	}
	limits := &c.config.Limits
	keep := func(needs func() uint64, givenUp string) uint64 {
		if needs == nil {
			return to
		}
		from := needs()
		if from == 0 || from > to {
			return to
		}
		if held := last - from + 1; held > limits.RetainedEntries || from < c.logs.fitting(limits.RetainedBytes) {
			c.config.Logger.Warn(givenUp, "from", from, "entries", held)
			return to
		}
		return from - 1
	}
	return min(
		keep(c.config.KeepFrom, "log retention limit exceeded; a replica that is catching up will need a new snapshot"),
		keep(c.config.KeepForArchive, "log retention limit exceeded; dropping entries that are not yet backed up"))
}
