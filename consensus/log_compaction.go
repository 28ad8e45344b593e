package consensus

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// compactor counts what was appended since the log was last compacted, and compacts it
// when it is time again. Raft can count entries only; a bulk load would let the log
// grow by gigabytes before sixteen thousand of its entries have gone by.
type compactor struct {
	*core
	due chan struct{} // room for one

	mu             sync.Mutex
	entries, bytes uint64
	average        uint64 // bytes of an entry, between the last two compactions; 0 when not known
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
			c.mu.Lock() // the next try comes after half of the usual growth
			c.entries += c.config.Limits.SnapshotEntries / 2
			c.bytes += c.config.Limits.SnapshotBytes / 2
			c.mu.Unlock()
			c.config.Logger.Info("log not compacted", "error", err)
		}
	}
}

// Snapshot makes the state durable and deletes the log that it no longer needs,
// but for what slow followers may still ask for. It is called by itself when the log
// has grown by Limits.SnapshotEntries or SnapshotBytes. Nothing new to snapshot is
// no error.
func (c *compactor) Snapshot() error {
	if err := c.over(); err != nil {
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

// spare returns through where the log may be deleted that raft would delete up to an
// index. What a member that is being filled asks for next stays: else a copy that takes
// longer than the log is kept for would be too old when it is there, and would begin
// again, for ever. It is bounded, since a copy that does not get on must not fill the
// disk; what would go beyond the bound is not kept in part, which would help nobody.
// The same holds for what a backup has still to copy.
func (c *compactor) spare(to, last uint64) uint64 {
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
		if held := last - from + 1; held > c.config.Limits.HeldEntries || held*average > c.config.Limits.HeldBytes {
			c.config.Logger.Warn(givenUp, "from", from, "entries", held)
			return to
		}
		return from - 1
	}
	return min(
		keep(c.config.KeepFrom, "the log is not kept any longer for a member that is being filled"),
		keep(c.config.KeepForArchive, "the log is not kept any longer for the archive of backups"))
}
