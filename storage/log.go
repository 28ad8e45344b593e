package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/consensus/condlock"
)

// The keys of the log database are `group | e | index` for entries, `group | s | name` for stable values, and `group |
// d` for the marker of an unfinished DropShard.
const (
	logEntry   = 'e'
	logStable  = 's'
	logDropped = 'd' // the state is to be removed too
)

// Log stores one raft group's entries by index, and a few named stable values. Unless noted otherwise, writes are
// durable when they return. A Log is safe for concurrent use, and the logs of all groups share disk syncs.
type Log struct {
	db    database
	group uint32
	sync  *pebble.WriteOptions

	// mu guards the cached bounds, which save two seeks per append. A write holds it until the disk has synced.
	mu          condlock.Mutex
	known       bool
	first, last uint64
}

// groupsIn lists the groups that have any key in the log database.
func groupsIn(db database) (groups []uint32, err error) {
	it, err := openIterator(db, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; {
		group := binary.BigEndian.Uint32(it.Key())
		groups = append(groups, group)
		if group == math.MaxUint32 {
			break
		}
		ok = it.SeekGE(binary.BigEndian.AppendUint32(nil, group+1))
	}
	return groups, nil
}

func (l *Log) key(kind byte) []byte {
	b := make([]byte, 0, 16)
	return append(binary.BigEndian.AppendUint32(b, l.group), kind)
}

func (l *Log) entryKey(index uint64) []byte {
	return binary.BigEndian.AppendUint64(l.key(logEntry), index)
}

// Append atomically writes entries at consecutive indexes, starting at first.
func (l *Log) Append(first uint64, entries [][]byte) error {
	if len(entries) == 0 {
		return nil
	}
	if first == 0 || first > math.MaxUint64-uint64(len(entries)) {
		return fmt.Errorf("%w: append at %d", ErrOutOfOrder, first)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.loadBounds(); err != nil {
		return err
	}
	batch := pebbleOf(l.db).NewBatch()
	defer batch.Close()
	key := l.entryKey(first)
	for i, entry := range entries {
		binary.BigEndian.PutUint64(key[len(key)-8:], first+uint64(i))
		if err := batch.Set(key, entry, nil); err != nil {
			return fmt.Errorf("storage: append: %w", err)
		}
	}
	if err := batch.Commit(l.sync); err != nil {
		return fmt.Errorf("storage: append: %w", err)
	}
	if l.last == 0 || first < l.first {
		l.first = first
	}
	l.last = max(l.last, first+uint64(len(entries))-1)
	return nil
}

// Get returns a copy of the entry at index, or nil if there is none.
func (l *Log) Get(index uint64) ([]byte, error) { return l.get(l.entryKey(index)) }

func (l *Log) get(key []byte) ([]byte, error) {
	value, closer, err := l.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("storage: log: %w", err)
	}
	defer closer.Close()
	return append(make([]byte, 0, len(value)), value...), nil
}

// Bounds returns the first and the last index of the log; 0, 0 when it is empty.
func (l *Log) Bounds() (first, last uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err = l.loadBounds()
	return l.first, l.last, err
}

func (l *Log) loadBounds() (err error) {
	if l.known {
		return nil
	}
	s := within(l.key(logEntry))
	it, err := openIterator(l.db, &pebble.IterOptions{LowerBound: s.low, UpperBound: s.high})
	if err != nil {
		return fmt.Errorf("storage: log: %w", err)
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	l.first, l.last = 0, 0
	if it.First() {
		l.first = binary.BigEndian.Uint64(it.Key()[5:])
	}
	if it.Last() {
		l.last = binary.BigEndian.Uint64(it.Key()[5:])
	}
	l.known = it.Error() == nil
	return it.Error()
}

// DeleteRange deletes the entries from first to last inclusive.
func (l *Log) DeleteRange(first, last uint64) error {
	if first > last {
		return nil
	}
	high := within(l.key(logEntry)).high
	if last < math.MaxUint64 {
		high = l.entryKey(last + 1)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.db.DeleteRange(l.entryKey(first), high, l.sync); err != nil {
		return fmt.Errorf("storage: log: %w", err)
	}
	l.known = false
	// Tables are deleted only once the deletion is flushed, and a node that is short of space appends nothing.
	if bytes, err := l.db.EstimateDiskUsage(l.entryKey(first), high); err == nil && bytes >= largeDeletionBytes {
		_, _ = l.db.AsyncFlush() // the next flush has the same effect
	}
	return nil
}

// largeDeletionBytes is the size from which deleted entries free their space without waiting for further appends.
const largeDeletionBytes = 32 << 20

// FreeDeleted compacts the deleted entries before the start of the log, if they still take at least leastBytes. Pebble
// drops most tables of a deleted range by itself, but none in level 0, which can hold a gigabyte. It needs a moment for
// that, and a compaction would have to read those tables, so do not call FreeDeleted straight after a deletion.
func (l *Log) FreeDeleted(ctx context.Context, leastBytes uint64) error {
	first, _, err := l.Bounds()
	if err != nil || first == 0 {
		return err
	}
	low, high := l.entryKey(0), l.entryKey(first)
	bytes, err := l.db.EstimateDiskUsage(low, high)
	if err != nil {
		return fmt.Errorf("storage: log: %w", err)
	}
	if bytes < leastBytes {
		return nil
	}
	if err := l.db.Compact(ctx, low, high, false); err != nil {
		return fmt.Errorf("storage: log: %w", err)
	}
	return nil
}

// SetStable durably stores a named value. A name that contains a slash belongs to the replica and is removed by
// DropShard. Other names belong to the node and are preserved.
func (l *Log) SetStable(name string, value []byte) error {
	if err := l.db.Set(append(l.key(logStable), name...), value, l.sync); err != nil {
		return fmt.Errorf("storage: log: %w", err)
	}
	return nil
}

// SetStables is like SetStable but stores several values atomically.
func (l *Log) SetStables(values map[string][]byte) error {
	batch := pebbleOf(l.db).NewBatch()
	defer batch.Close()
	for name, value := range values {
		if err := batch.Set(append(l.key(logStable), name...), value, nil); err != nil {
			return fmt.Errorf("storage: log: %w", err)
		}
	}
	if err := batch.Commit(l.sync); err != nil {
		return fmt.Errorf("storage: log: %w", err)
	}
	return nil
}

// SetStableNoSync is like SetStable but does not sync. The value becomes durable with the next synced write.
func (l *Log) SetStableNoSync(name string, value []byte) error {
	if err := l.db.Set(append(l.key(logStable), name...), value, pebble.NoSync); err != nil {
		return fmt.Errorf("storage: log: %w", err)
	}
	return nil
}

// Stable returns the named value, or nil if there is none.
func (l *Log) Stable(name string) ([]byte, error) {
	return l.get(append(l.key(logStable), name...))
}

// DiskBytes estimates the space of the entries from an index onwards, without those that are still in memory.
func (l *Log) DiskBytes(from uint64) uint64 {
	bytes, _ := l.db.EstimateDiskUsage(l.entryKey(from), within(l.key(logEntry)).high) // disk errors are reported elsewhere
	return bytes
}
