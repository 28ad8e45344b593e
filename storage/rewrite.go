package storage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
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
	// rewritePoll is the longest pause before a rewrite looks again whether the replaced files have been deleted.
	rewritePoll = time.Second
)

// RewriteProgress describes a store's latest rewrite. It is kept in the state, and becomes durable with the next flush.
type RewriteProgress struct {
	// ID is the argument of Rewrite, or 0 if there is no rewrite.
	ID   uint64 `json:"id"`
	Done bool   `json:"done,omitempty"`
	// LastTable is the highest number of a table that must be replaced. All keys below Next have been rewritten.
	LastTable uint64 `json:"lastTable,omitempty"`
	Next      []byte `json:"next,omitempty"`
	// Earlier is the ID of the last rewrite that was done before this one, or 0.
	Earlier uint64 `json:"earlier,omitempty"`
}

// lastDone returns the ID of the latest rewrite that is done, or 0.
func (p RewriteProgress) lastDone() uint64 {
	if p.Done {
		return p.ID
	}
	return p.Earlier
}

// LastRewrite returns the progress of the latest rewrite.
func (s *Store) LastRewrite() (p RewriteProgress, _ error) {
	value, closer, err := s.state.Get(rewriteKey())
	if errors.Is(err, pebble.ErrNotFound) {
		return p, nil
	}
	if err != nil {
		return p, err
	}
	defer closer.Close()
	err = json.Unmarshal(value, &p)
	return p, err
}

// ForgetRewrite durably discards the progress of the latest rewrite, so that the next one covers the whole store.
func (s *Store) ForgetRewrite(ctx context.Context) error { return s.lowerRewrite(ctx, 0) }

// lowerRewrite durably discards the progress of all rewrites with IDs above the given one.
func (s *Store) lowerRewrite(ctx context.Context, id uint64) error {
	s.rewriteLock.acquire()
	defer s.rewriteLock.release()
	last, err := s.LastRewrite()
	if err != nil {
		return err
	}
	if last.ID <= id {
		return nil
	}
	if done := min(last.lastDone(), id); done > 0 {
		err = s.saveRewrite(RewriteProgress{ID: done, Done: true})
	} else {
		err = s.state.Delete(rewriteKey(), pebble.NoSync)
	}
	if err != nil {
		return err
	}
	return flushWithin(ctx, s.state)
}

// expunged returns the ID of the latest rewrite that holds for the shard's tables, or 0.
func (s *Shard) expunged() (uint64, error) {
	first, _, err := s.store.Log(uint32(s.id)).Bounds()
	if err != nil {
		return 0, err
	}
	if first == 1 { // the shard may have been replayed from its log since, with all that was ever deleted
		return 0, nil
	}
	last, err := s.store.LastRewrite()
	return last.lastDone(), err
}

func (s *Store) saveRewrite(p RewriteProgress) error {
	value, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return s.state.Set(rewriteKey(), value, pebble.NoSync)
}

// Rewrite replaces every table and write-ahead log of both databases, so that no file keeps what was deleted before the
// first call with the given ID, which must not be 0. A later call with that ID resumes the rewrite of the state, also
// after a restart. IDs must rise with time, and mean the same in all stores that exchange [Layers].
//
// It returns once the old files are gone, which waits for open snapshots. The state's compactions are paced as usual.
// Calls must not be concurrent.
func (s *Store) Rewrite(ctx context.Context, id uint64) error {
	for _, each := range s.schedulers {
		each.rewriting.Store(true)
		defer each.rewriting.Store(false)
	}
	if err := s.rewriteLogs(ctx); err != nil {
		return fmt.Errorf("storage: rewrite the log: %w", err)
	}
	if err := s.rewriteState(ctx, id, rewriteBytes); err != nil {
		return fmt.Errorf("storage: rewrite the state: %w", err)
	}
	return nil
}

// rewriteLogs rewrites the log database. It saves no progress, because trimmed logs are small.
func (s *Store) rewriteLogs(ctx context.Context) error {
	if err := s.replaceWALs(ctx); err != nil {
		return err
	}
	last, err := s.flushTables(ctx, LogDir, s.logs)
	if err != nil {
		return err
	}
	levels, err := s.logs.SSTables()
	if err != nil {
		return err
	}
	for _, part := range divideKeys(levels[len(levels)-1], pebble.DefaultComparer.Split, rewriteBytes) {
		if err := rewriteSpan(ctx, s.logs, part); err != nil {
			return err
		}
	}
	return s.awaitReplacement(ctx, LogDir, s.logs, last)
}

// rewriteState rewrites the state database in spans of about the given size, and saves its progress after each.
func (s *Store) rewriteState(ctx context.Context, id, spanBytes uint64) error {
	p, err := s.LastRewrite()
	if err == nil && p.ID != id {
		p = RewriteProgress{ID: id, Earlier: min(p.lastDone(), id)}
		p.LastTable, err = s.flushTables(ctx, StateDir, s.state)
	}
	if err != nil {
		return err
	}
	levels, err := s.state.SSTables()
	if err != nil {
		return err
	}
	for _, part := range divideKeys(levels[len(levels)-1], recordSplit, spanBytes) {
		if bytes.Compare(part.high, p.Next) <= 0 {
			continue
		}
		if err := rewriteSpan(ctx, s.state, part); err != nil {
			return err
		}
		p.Next = coarseKey(part.high)
		if err := s.saveRewrite(p); err != nil {
			return err
		}
	}
	err = s.awaitReplacement(ctx, StateDir, s.state, p.LastTable)
	if errors.Is(err, errTableKept) {
		return errors.Join(err, s.ForgetRewrite(ctx))
	}
	if err != nil {
		return err
	}
	p.Done = true
	if err := s.saveRewrite(p); err != nil {
		return err
	}
	return flushWithin(ctx, s.state)
}

// replaceWALs flushes the log database until it has taken each file out of its pool of recycled ones.
func (s *Store) replaceWALs(ctx context.Context) error {
	s.recycling.suspended.Store(true)
	defer s.recycling.suspended.Store(false)
	old, err := s.filesOf(LogDir, ".log")
	if err != nil {
		return err
	}
	return s.awaitDeletion(ctx, LogDir, old, func() error { return flushWithin(ctx, s.logs) })
}

// rewriteSpan replaces the tables that overlap a span.
//
// A manual compaction leaves the lowest level alone, and moves a table down unchanged if nothing overlaps it. Even its
// tombstones may hold names. The span therefore first gets a deletion of range keys: the store has none, but the
// deletion overlaps every table on its way down.
func rewriteSpan(ctx context.Context, db database, part span) error {
	if err := db.RangeKeyDelete(part.low, part.high, pebble.NoSync); err != nil {
		return err
	}
	return db.Compact(ctx, part.low, part.high, false)
}

// flushTables flushes a database, and returns the highest number of its tables. Later tables get higher numbers.
func (s *Store) flushTables(ctx context.Context, folder string, db database) (last uint64, _ error) {
	if err := flushWithin(ctx, db); err != nil {
		return 0, err
	}
	names, err := s.filesOf(folder, ".sst")
	for _, name := range names {
		last = max(last, tableNumber(name))
	}
	return last, err
}

func tableNumber(name string) uint64 {
	number, _ := strconv.ParseUint(strings.TrimSuffix(name, ".sst"), 10, 64) // any other name counts as an old table
	return number
}

// awaitReplacement waits until the tables with numbers up to last have been deleted, or returns errTableKept.
func (s *Store) awaitReplacement(ctx context.Context, folder string, db database, last uint64) error {
	old, err := s.filesOf(folder, ".sst")
	if err != nil {
		return err
	}
	old = slices.DeleteFunc(old, func(name string) bool { return tableNumber(name) > last })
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

func flushWithin(ctx context.Context, db database) error {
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
	for pause := time.Millisecond; ; pause = min(2*pause, rewritePoll) {
		if err := step(); err != nil {
			return err
		}
		names, err := s.filesOf(folder, "")
		if err != nil || !shareName(old, names) {
			return err
		}
		if !pacing.Sleep(ctx, pause) {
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
