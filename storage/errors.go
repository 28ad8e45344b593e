package storage

import (
	"errors"
	"fmt"

	"vertebra/storage/record"
)

// Errors of this package. They are wrapped with what is known beside them; none
// carries a subject in the clear.
var (
	// ErrCollected: the view's log index is below the shard's floor. What it would have
	// seen may be gone; read at a higher index.
	ErrCollected = errors.New("storage: below the collection floor")
	// ErrNotApplied: the view's log index is above what this replica has applied.
	ErrNotApplied = errors.New("storage: above the applied index")
	// ErrOutOfOrder: an entry at or below the applied index was given to Apply.
	ErrOutOfOrder = errors.New("storage: entry out of log order")
	// ErrMisplaced: a key is not of the shard's slots, or of a table that storage writes
	// itself. Apply stops at it, since it can only come from a bug above the log.
	ErrMisplaced = errors.New("storage: key does not belong to the shard")
	// ErrShardRange: the shard is there with other slots, or its slots are another's.
	ErrShardRange = errors.New("storage: slots of the shard do not fit")
	// ErrBeforeSplit: a snapshot is from before a split that the replica is behind. It is an ErrShardRange.
	ErrBeforeSplit = fmt.Errorf("%w: the snapshot is from before a split", ErrShardRange)
	// ErrCorrupt: what is on disk is not what this package writes.
	ErrCorrupt = errors.New("storage: corrupt")
	// ErrFormat: the store was written by a build with another layout.
	ErrFormat = errors.New("storage: unknown format")
	// ErrInUse: another process has the store open.
	ErrInUse = errors.New("storage: another process has the folder open")
	// ErrCopiedOver: a folder has files of two stores, one of which was copied over the other.
	ErrCopiedOver = errors.New("storage: the folder was copied over another: empty it, and copy it again")
	// ErrTakenAway: a folder of the open store was deleted, moved or replaced, or its disk unmounted.
	ErrTakenAway = errors.New("storage: the data folder was deleted or replaced, or its disk unmounted, while it was in use")

	// ErrPart: a part of a snapshot is missing, or is not what the manifest names.
	ErrPart = errors.New("storage: wrong part of a snapshot")
	// ErrDropped: the shard was removed from this node.
	ErrDropped = errors.New("storage: shard was dropped")
	// ErrClosed: the store was closed.
	ErrClosed = errors.New("storage: closed")
	// ErrNoSpace: the disk is full.
	ErrNoSpace = errors.New("storage: no space left on the disk")

	errKey = fmt.Errorf("%w: key", ErrCorrupt)
)

func misplaced(k record.Key) error {
	return fmt.Errorf("%w: slot %d, table %d", ErrMisplaced, k.Slot(), k.Table)
}
