package consensus

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// compactor compacts the log when it has grown by enough entries or bytes. Raft's own trigger counts only entries, and
// during a bulk load 16,000 of them are gigabytes.
type compactor struct {
	*core
	due chan struct{} // capacity 1

	mu             sync.Mutex
	entries, bytes uint64
	average        uint64 // mean entry size between the last two compactions, or 0
}

func (c *compactor) count(entries, bytes int) {
	c.mu.Lock()
	c.entries += uint64(entries)
	c.bytes += uint64(bytes)
	over := c.entries >= c.config.Limits.SnapshotEntries || c.bytes >= c.config.Limits.SnapshotBytes
	c.mu.Unlock()
	if over {
		select {
		case c.due <- struct{}{}:
		default:
		}
	}
}

func (c *compactor) compactWhenDue() {
	for {
		select {
		case <-c.due:
		case <-c.ctx.Done():
			return
		}
		if err := c.Snapshot(); err != nil {
			c.mu.Lock() // retry after half the usual growth
			c.entries += c.config.Limits.SnapshotEntries / 2
			c.bytes += c.config.Limits.SnapshotBytes / 2
			c.mu.Unlock()
			c.config.Logger.Info("log compaction failed; will retry", "error", err)
		}
	}
}

// Snapshot flushes the state and compacts the log, keeping a tail for slow followers. It runs automatically when the
// log has grown by Limits.SnapshotEntries or SnapshotBytes. It returns nil if there is nothing new.
func (c *compactor) Snapshot() error {
	if err := c.closedErr(); err != nil {
		return err
	}
	settings := c.raft.ReloadableConfig()
	settings.TrailingLogs = c.config.Limits.TrailingEntries
	c.mu.Lock()
	if c.entries > 0 && c.bytes > 0 {
		c.average = max(1, c.bytes/c.entries)
		settings.TrailingLogs = min(settings.TrailingLogs, c.config.Limits.TrailingBytes/c.average)
	}
	c.entries, c.bytes = 0, 0
	c.mu.Unlock()
	if err := c.raft.ReloadConfig(settings); err != nil {
		return fmt.Errorf("consensus: configuring raft: %w", err)
	}
	if err := c.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("consensus: snapshot: %w", err)
	}
	return nil
}

// compactionLimit lowers raft's compaction point to retain the entries needed by the backup archive or by a member that is
// receiving a snapshot. Otherwise a slow transfer would be out of date on arrival and restart forever. Retention is
// bounded, so that a stalled transfer cannot fill the disk. Beyond the bound nothing extra is kept, because a partial
// range is useless.
func (c *compactor) compactionLimit(to, last uint64) uint64 {
	c.mu.Lock()
	average := c.average
	c.mu.Unlock()
	keep := func(needs func() uint64, givenUp string) uint64 {
		if needs == nil {
			return to
		}
		from := needs()
		if from == 0 || from > to {
			return to
		}
		if held := last - from + 1; held > c.config.Limits.RetainedEntries || held*average > c.config.Limits.RetainedBytes {
			c.config.Logger.Warn(givenUp, "from", from, "entries", held)
			return to
		}
		return from - 1
	}
	return min(
		keep(c.config.KeepFrom, "log retention limit exceeded; a replica that is catching up will need a new snapshot"),
		keep(c.config.KeepForArchive, "log retention limit exceeded; dropping entries that are not yet backed up"))
}
