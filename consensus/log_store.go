package consensus

import (
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"vertebra/consensus/condlock"
)

// logStore implements raft.LogStore on a Log. Raft appends and truncates on its main goroutine, compacts on another,
// and reads on many.
//
// It deliberately does not implement raft.MonotonicLogStore. Raft would then delete the whole log when it installs a
// snapshot, including later entries that this replica has acknowledged. The method [alignWithSnapshot] handles installed snapshots
// instead.
//
// The log always contains the snapshot's last entry. Raft matches logs by the entry that precedes an append, so a
// follower without it would reject every append.
type logStore struct {
	log        Log
	hooks      LogHooks
	onAppended func(index, term uint64)
	observe    func(last uint64, entries, bytes int) (done func()) // around each durable append
	// compactable returns the newest snapshot's index, the limit for compaction.
	compactable func() uint64
	// committed returns the index through which the log is known to be committed.
	committed    func() uint64
	beforeAppend func() error    // before each durable append
	onRead       func(*raft.Log) // after each entry that raft has read
	// compactionLimit lowers a compaction point to retain entries that are still needed.
	compactionLimit func(to, last uint64) uint64
	onFailure       func(error)             // called on the first failed write
	onDurable       func(last uint64) error // after each durable append
	servers         *latestConfiguration
	cacheBytes      func() int // the current size of the cache

	// writing is held while the log and the bounds below change together. An append may wait for a throttle or for disk space.
	writing condlock.Mutex

	mu          sync.RWMutex
	first, last uint64
	cache       logCache
	sizes       logSizes
	broken      error // first write error; all later writes fail

	scratch []byte   // the encoded entries of one append
	parts   [][]byte // scratch, sliced per entry
}

// maxScratch is how much encoding buffer is kept between appends.
const maxScratch = 4 << 20

func openLogStore(log Log, c Config, compactable func() uint64, servers *latestConfiguration) (*logStore, error) {
	first, last, err := log.Bounds()
	if err != nil {
		return nil, fmt.Errorf("consensus: reading the log's bounds: %w", err)
	}
	s := &logStore{log: log, hooks: c.LogHooks, onAppended: c.OnAppended,
		compactable: compactable, servers: servers, first: first, last: last,
		compactionLimit: func(to, _ uint64) uint64 { return to }}
	s.cacheBytes = func() int { return c.sharedLimits().CacheBytes }
	s.cache = logCache{maxEntries: c.Limits.CacheEntries, maxBytes: s.cacheBytes()}
	s.sizes.horizon = max(c.Limits.RetainedBytes, c.Limits.TrailingBytes, defaultTrailingBytes)
	return s, nil
}

// FirstIndex implements raft.LogStore.
func (s *logStore) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.first, nil
}

// LastIndex implements raft.LogStore.
func (s *logStore) LastIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.last, nil
}

// GetLog implements raft.LogStore.
func (s *logStore) GetLog(index uint64, l *raft.Log) error {
	s.mu.RLock()
	found := s.cache.get(index, l)
	s.mu.RUnlock()
	if !found {
		var err error
		if found, err = s.read(index, l); err != nil {
			return err
		} else if !found {
			return raft.ErrLogNotFound
		}
		s.servers.read(l)
	}
	s.onRead(l)
	return nil
}

// read reads an entry from disk, without GetLog's cache or callbacks.
func (s *logStore) read(index uint64, l *raft.Log) (found bool, err error) {
	data, err := s.log.Get(index)
	if err != nil {
		return false, fmt.Errorf("consensus: reading log entry %d: %w", index, err)
	}
	if data == nil {
		return false, nil
	}
	return true, decodeLogEntry(data, index, l)
}

// lastCommand returns the index of the newest command in the log, or 0.
func (s *logStore) lastCommand() (uint64, error) {
	for index := s.last; index > 0 && index >= s.first; index-- {
		var l raft.Log
		if _, err := s.read(index, &l); err != nil {
			return 0, err
		}
		if l.Type == raft.LogCommand {
			return index, nil
		}
	}
	return 0, nil
}

// StoreLog implements raft.LogStore.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It announces the footprints, appends durably, and then runs the callbacks.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	if err := s.usable(); err != nil {
		return err
	}
	for i, l := range logs {
		if due := logs[0].Index + uint64(i); l.Index != due {
			return fmt.Errorf("%w: entry %d where %d was due", ErrCorrupt, l.Index, due)
		}
	}
	if err := s.announce(logs); err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	first, last := logs[0], logs[len(logs)-1]
	if err := s.beforeAppend(); err != nil {
		return s.fail(err)
	}
	if err := s.append(first.Index, logs); err != nil {
		return s.fail(fmt.Errorf("appending to the log: %w", err))
	}
	s.mu.Lock()
	if s.first == 0 {
		s.first = first.Index
	}
	s.last = last.Index
	s.cache.maxBytes = s.cacheBytes()
	s.cache.add(logs)
	for _, l := range logs {
		s.sizes.add(l.Index, uint64(logEntrySize(l)))
	}
	s.mu.Unlock()
	for _, l := range logs {
		s.servers.appended(l)
	}
	if err := s.onDurable(last.Index); err != nil {
		return s.fail(err)
	}
	if s.onAppended != nil {
		s.onAppended(last.Index, last.Term)
	}
	return nil
}

// announce passes each command to the OnStore hook.
func (s *logStore) announce(logs []*raft.Log) error {
	if s.hooks.OnStore == nil {
		return nil
	}
	for _, l := range logs {
		if l.Type != raft.LogCommand {
			continue
		}
		footprint, err := entryFootprint(l.Data)
		if err != nil {
			return err
		}
		s.hooks.OnStore(l.Index, footprint, l.Data)
	}
	return nil
}

func (s *logStore) append(first uint64, logs []*raft.Log) error {
	size := 0
	for _, l := range logs {
		size += logEntrySize(l)
	}
	if cap(s.scratch) < size {
		s.scratch = make([]byte, 0, size)
	}
	buf, parts := s.scratch[:0], s.parts[:0]
	for _, l := range logs {
		from := len(buf)
		buf = appendLogEntry(buf, l)
		parts = append(parts, buf[from:len(buf):len(buf)])
	}
	done := s.observe(logs[len(logs)-1].Index, len(logs), len(buf))
	err := s.log.Append(first, parts)
	done()
	clear(parts)
	s.parts = parts
	if cap(s.scratch) > maxScratch {
		s.scratch = nil
	}
	return err
}

// DeleteRange implements raft.LogStore. Raft uses it both to compact a prefix covered by a snapshot and to truncate a
// suffix that conflicts with the leader's log. Truncating a committed entry means that the group has lost data, and
// stops the replica.
func (s *logStore) DeleteRange(low, high uint64) error {
	if low > high {
		return nil
	}
	if err := s.usable(); err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if low <= s.first && high <= s.compactable() {
		return s.dropUnneeded(low, high)
	}
	if committed := s.committed(); low <= committed {
		return s.fail(&DivergedError{Committed: committed})
	}
	// Update memory before the disk, so that a concurrent reader cannot see entries that are being truncated.
	if s.hooks.OnTruncate != nil {
		s.hooks.OnTruncate(low)
	}
	s.mu.Lock()
	s.cache.truncate(low)
	s.sizes.truncate(low)
	s.mu.Unlock()
	s.servers.truncate(low)
	return s.delete(low, high)
}

// compact repeats a compaction that has retained more than raft asked for.
func (s *logStore) compact(to uint64) error {
	if err := s.usable(); err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.dropUnneeded(s.first, to)
}

// dropUnneeded deletes as much of a prefix as need not be retained. It always keeps the snapshot's last entry.
func (s *logStore) dropUnneeded(low, high uint64) error {
	return s.drop(low, min(s.compactionLimit(high, s.last), max(s.compactable(), 1)-1))
}

// drop deletes a prefix.
func (s *logStore) drop(low, high uint64) error {
	if high < low {
		return nil
	}
	s.mu.Lock()
	s.cache.compact(high)
	s.sizes.compact(high)
	s.mu.Unlock()
	if err := s.delete(low, high); err != nil {
		return err
	}
	if s.hooks.OnCompact != nil {
		s.hooks.OnCompact(high)
	}
	return nil
}

// alignWithSnapshot makes the log consistent with a snapshot. If the log contains the snapshot's last entry, it already is.
// Otherwise the snapshot came from another node and the local prefix may hold uncommitted entries, which this replica
// could later replicate as leader. That prefix is deleted, as in figure 13 of the Raft paper, and a no-op with the
// right term replaces the snapshot's last entry.
//
// Entries after the snapshot are kept. Raft truncates them if they conflict.
func (s *logStore) alignWithSnapshot(index, term uint64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if has, err := s.has(index, term); err != nil || has {
		return err
	}
	if s.first > 0 {
		if err := s.drop(s.first, index); err != nil {
			return err
		}
	}
	last := raft.Log{Index: index, Term: term, Type: raft.LogNoop}
	if err := s.log.Append(index, [][]byte{appendLogEntry(nil, &last)}); err != nil {
		return s.fail(fmt.Errorf("appending a snapshot's last entry: %w", err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first, s.last = index, max(s.last, index)
	return nil
}

// has reports whether the log has an entry.
func (s *logStore) has(index, term uint64) (bool, error) {
	var l raft.Log
	found, err := s.read(index, &l)
	return found && l.Term == term, err
}

// delete deletes a range and rereads the log's bounds.
func (s *logStore) delete(low, high uint64) error {
	if err := s.log.DeleteRange(low, high); err != nil {
		return s.fail(fmt.Errorf("deleting from the log: %w", err))
	}
	first, last, err := s.log.Bounds()
	if err != nil {
		return s.fail(fmt.Errorf("reading the log's bounds: %w", err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first, s.last = first, last
	return nil
}

func (s *logStore) usable() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.broken
}

// fail disables the store permanently. After a failed write the disk's contents are unknown: continuing could leave
// stale entries after newer ones, and a retried fsync can falsely report success.
func (s *logStore) fail(err error) error {
	err = fmt.Errorf("%w: %w", ErrFailed, err)
	s.mu.Lock()
	s.broken = err
	s.mu.Unlock()
	s.onFailure(err)
	return err
}
