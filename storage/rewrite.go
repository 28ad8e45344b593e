package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/consensus/pacing"
)

const (
	// rewriteBytes is about how much one compaction of a rewrite covers. Other compactions wait for it.
	rewriteBytes = 256 << 20
	// rewritePoll is how often a rewrite looks whether the replaced files have been deleted.
	rewritePoll = time.Second
)

// Rewrite replaces every table and write-ahead log of both databases, so that no file keeps what was deleted before the
// call. It returns once the old files are gone, which waits for open snapshots. The state's compactions are paced as
// usual. Calls must not be concurrent.
func (s *Store) Rewrite(ctx context.Context) error {
	s.recycling.suspended.Store(true)
	err := s.replaceWALs(ctx)
	s.recycling.suspended.Store(false)
	if err == nil {
		err = s.rewriteTables(ctx, LogDir, s.logs, pebble.DefaultComparer.Split)
	}
	if err == nil {
		err = s.rewriteTables(ctx, StateDir, s.state, recordSplit)
	}
	if err != nil {
		return fmt.Errorf("storage: rewrite: %w", err)
	}
	return nil
}

// replaceWALs flushes the log database until it has taken each file out of its pool of recycled ones.
func (s *Store) replaceWALs(ctx context.Context) error {
	old, err := s.filesOf(LogDir, ".log")
	if err != nil {
		return err
	}
	return s.awaitDeletion(ctx, LogDir, old, func() error { return flushWithin(ctx, s.logs) })
}

// rewriteTables compacts a database span by span.
//
// A manual compaction leaves the lowest level alone, and moves a table down unchanged if nothing overlaps it. Even its
// tombstones may hold names. Each span therefore first gets a deletion of range keys: the store has none, but the
// deletion overlaps every table on its way down.
func (s *Store) rewriteTables(ctx context.Context, folder string, db *pebble.DB, split pebble.Split) error {
	if err := flushWithin(ctx, db); err != nil {
		return err
	}
	old, err := s.filesOf(folder, ".sst")
	if err != nil {
		return err
	}
	levels, err := db.SSTables()
	if err != nil {
		return err
	}
	for _, part := range divideKeys(levels[len(levels)-1], split, rewriteBytes) {
		if err := db.RangeKeyDelete(part.low, part.high, pebble.NoSync); err != nil {
			return err
		}
		if err := db.Compact(ctx, part.low, part.high, false); err != nil {
			return err
		}
	}
	return s.awaitDeletion(ctx, folder, old, func() error {
		live, err := s.tableFiles(db)
		if err == nil && shareName(old, live) {
			return errTableKept
		}
		return err
	})
}

// errTableKept means that a rewrite has missed a table, such as one that was ingested meanwhile, and must be repeated.
var errTableKept = errors.New("a table was not replaced")

// divideKeys divides all keys into spans that have about the given size in a level.
func divideKeys(level []pebble.SSTableInfo, split pebble.Split, size uint64) (parts []span) {
	low, sum := []byte{0}, uint64(0)
	for i := range level {
		next := split.Prefix(level[i].Smallest.UserKey)
		if sum >= size && bytes.Compare(low, next) < 0 {
			parts = append(parts, span{low, next})
			low, sum = next, 0
		}
		sum += level[i].Size
	}
	return append(parts, span{low, []byte{0xff}})
}

func flushWithin(ctx context.Context, db *pebble.DB) error {
	flushed, err := db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// filesOf returns the sorted names in a database's folder that have a suffix.
func (s *Store) filesOf(folder, suffix string) ([]string, error) {
	names, err := s.fs.List(s.fs.PathJoin(s.dir, folder))
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) }), err
}

func shareName(sorted, others []string) bool {
	return slices.ContainsFunc(others, func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// awaitDeletion repeats step until a folder has none of the old files.
func (s *Store) awaitDeletion(ctx context.Context, folder string, old []string, step func() error) error {
	for {
		if err := step(); err != nil {
			return err
		}
		names, err := s.filesOf(folder, "")
		if err != nil || !shareName(old, names) {
			return err
		}
		if !pacing.Sleep(ctx, rewritePoll) {
			return ctx.Err()
		}
	}
}

// recyclingFS can suspend the recycling of write-ahead logs. A recycled file keeps its old entries beyond the new ones.
type recyclingFS struct {
	vfs.FS
	suspended atomic.Bool
}

// Unwrap implements vfs.FS.
func (r *recyclingFS) Unwrap() vfs.FS { return r.FS }

// ReuseForWrite implements vfs.FS.
func (r *recyclingFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !r.suspended.Load() {
		return r.FS.ReuseForWrite(oldname, newname, category)
	}
	if err := r.Remove(oldname); err != nil {
		return nil, err
	}
	return r.Create(newname, category)
}
