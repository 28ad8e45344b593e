package storage

import (
	"errors"
	"fmt"

	"vertebra/storage/record"
)

// Errors returned by this package. They may be wrapped with context, but never with an unredacted subject.
var (
	// ErrNotApplied indicates that a view's index is above the replica's applied index.
	ErrNotApplied = errors.New("storage: above the applied index")
	// ErrOutOfOrder indicates that Apply was given an entry at or below the applied index.
	ErrOutOfOrder = errors.New("storage: entry out of log order")
	// ErrShardRange indicates that the shard exists with different slots, or that its slots overlap another shard's.
	ErrShardRange = errors.New("storage: slots of the shard do not fit")
	// ErrBeforeSplit indicates that a snapshot predates a split that the replica has already applied. It wraps
	// ErrShardRange.
	ErrBeforeSplit = fmt.Errorf("%w: the snapshot is from before a split", ErrShardRange)
	// ErrCorrupt indicates that a stored key or value cannot be decoded.
	ErrCorrupt = errors.New("storage: corrupt")
	// ErrFormat indicates that the store was written in a layout that this release does not support.
	ErrFormat = errors.New("storage: unknown format")
	// ErrInUse indicates that another process has the store open.
	ErrInUse = errors.New("storage: another process has the folder open")
	// ErrCopiedOver indicates that a directory mixes the files of two stores, because one was copied over the other.
	ErrCopiedOver = errors.New("storage: the folder was copied over another: empty it, and copy it again")
	// ErrDirReplaced indicates that a directory of the open store was deleted, moved or replaced, or its disk unmounted.
	ErrDirReplaced = errors.New("storage: the data folder was deleted or replaced, or its disk unmounted, while it was in use")

	// ErrPart indicates that a snapshot part is missing or does not match the manifest.
	ErrPart = errors.New("storage: wrong part of a snapshot")
	// ErrInstalling indicates that the installation of a shard's layers was interrupted. Open completes it, unless the
	// store is opened read-only.
	ErrInstalling = errors.New("storage: the copy of a shard is half installed: start the node to complete it")
	// ErrDropped indicates that the shard was removed from this node.
	ErrDropped = errors.New("storage: shard was dropped")
	// ErrClosed indicates that the store is closed.
	ErrClosed = errors.New("storage: closed")
	// ErrNoSpace indicates that the disk is full.
	ErrNoSpace = errors.New("storage: no space left on the disk")

	errKey = fmt.Errorf("%w: key", ErrCorrupt)
)

func misplaced(k record.Key) error {
	return fmt.Errorf("%w: slot %d, table %d", record.ErrMisplaced, k.Slot(), k.Table)
}
