package consensus

import (
	"errors"
)

// The reasons why TrimBefore keeps entries.
var (
	// ErrArchiveNeedsLog indicates that the entries have not been backed up.
	ErrArchiveNeedsLog = errors.New("consensus: the backup archive still needs the log")
	// ErrReplicaNeedsLog indicates that a replica has not caught up with the entries.
	ErrReplicaNeedsLog = errors.New("consensus: a replica still needs the log")
)

// TrimBefore deletes the entries below an applied index, including those that a compaction keeps for slow followers.
// It deletes none that the archive, a copy or a member that is catching up has asked for.
func (c *compactor) TrimBefore(index uint64) error {
	if first, _ := c.logs.FirstIndex(); first == 0 || first >= index {
		return nil
	}
	needs := func(keepFrom func() uint64) bool {
		if keepFrom == nil {
			return false
		}
		from := keepFrom()
		return from > 0 && from < index
	}
	switch {
	case needs(c.config.KeepForArchive):
		return ErrArchiveNeedsLog
	case needs(c.config.KeepFrom), c.isHeld():
		return ErrReplicaNeedsLog
	}
	if c.logs.compactable() < index {
		if err := c.Snapshot(); err != nil {
			return err
		}
	}
	if err := c.closedErr(); err != nil {
		return err
	}
	if err := c.logs.compact(index - 1); err != nil {
		return err
	}
	if first, _ := c.logs.FirstIndex(); first < index {
		return ErrReplicaNeedsLog
	}
	return nil
}
