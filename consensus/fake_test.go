package consensus

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// memoryLog is an in-memory Log that loses unsynced data in a crash. Its first three fields inject bugs.
type memoryLog struct {
	freedBefore atomic.Uint64 // the first index at the last call of FreeDeleted

	skipSync bool          // Append claims to have synced
	tears    bool          // SetStables writes one value after the other
	forgets  string        // values with this key prefix are never synced
	fsync    time.Duration // how long a write takes

	mu       sync.Mutex
	entries  map[uint64][]byte
	stable   map[string][]byte
	durable  map[uint64][]byte
	settled  map[string][]byte
	soon     map[string][]byte // durable with the next write
	failNext error
	wrote    func() // if set, called after each durable write
}

func newMemoryLog() *memoryLog {
	return &memoryLog{entries: map[uint64][]byte{}, stable: map[string][]byte{},
		durable: map[uint64][]byte{}, settled: map[string][]byte{}, soon: map[string][]byte{}}
}

func (l *memoryLog) Append(first uint64, entries [][]byte) error {
	l.sync()
	defer l.tell()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.failNext; err != nil {
		l.failNext = nil
		return err
	}
	for i, e := range entries {
		e = bytes.Clone(e)
		l.entries[first+uint64(i)] = e
		if !l.skipSync {
			l.durable[first+uint64(i)] = e
		}
	}
	if !l.skipSync {
		l.settleLocked()
	}
	return nil
}

func (l *memoryLog) Get(index uint64) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.entries[index]), nil
}

func (l *memoryLog) Bounds() (first, last uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.entries {
		if first == 0 || i < first {
			first = i
		}
		last = max(last, i)
	}
	return first, last, nil
}

func (l *memoryLog) FreeDeleted(context.Context, uint64) error {
	first, _, err := l.Bounds()
	l.freedBefore.Store(first)
	return err
}

func (l *memoryLog) DeleteRange(first, last uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	within := func(i uint64, _ []byte) bool { return i >= first && i <= last }
	maps.DeleteFunc(l.entries, within)
	maps.DeleteFunc(l.durable, within)
	return nil
}

func (l *memoryLog) SetStable(key string, value []byte) error {
	l.sync()
	defer l.tell()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setLocked(key, value)
	return nil
}

func (l *memoryLog) SetStables(values map[string][]byte) error {
	if l.tears {
		for _, key := range slices.Backward(slices.Sorted(maps.Keys(values))) { // a vote's term first, as in raft
			if err := l.SetStable(key, values[key]); err != nil {
				return err
			}
		}
		return nil
	}
	l.sync()
	defer l.tell()
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, value := range values {
		l.setLocked(key, value)
	}
	return nil
}

func (l *memoryLog) SetStableNoSync(key string, value []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stable[key], l.soon[key] = bytes.Clone(value), bytes.Clone(value)
	return nil
}

func (l *memoryLog) settleLocked() {
	maps.Copy(l.settled, l.soon)
	clear(l.soon)
}

func (l *memoryLog) setLocked(key string, value []byte) {
	l.stable[key] = append([]byte{}, value...) // an empty value is distinct from nil
	l.settleLocked()
	if l.forgets == "" || !strings.HasPrefix(key, l.forgets) {
		l.settled[key] = l.stable[key]
	}
}

func (l *memoryLog) Stable(key string) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.stable[key]), nil
}

// erase returns the log as it is after the replica's removal.
func (l *memoryLog) erase() *memoryLog {
	after := l.crash()
	for _, m := range []map[string][]byte{after.stable, after.settled} {
		maps.DeleteFunc(m, func(name string, _ []byte) bool { return strings.Contains(name, "/") })
	}
	clear(after.entries)
	clear(after.durable)
	return after
}

// crash returns the log as it would be after a power loss.
func (l *memoryLog) crash() *memoryLog {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.crashLocked()
}

func (l *memoryLog) crashLocked() *memoryLog {
	after := newMemoryLog()
	after.skipSync = l.skipSync
	for _, m := range []map[uint64][]byte{after.entries, after.durable} {
		maps.Copy(m, l.durable)
	}
	for _, m := range []map[string][]byte{after.stable, after.settled} {
		maps.Copy(m, l.settled)
	}
	return after
}

// sync waits for the configured duration of an fsync. It pauses only in simulated time.
func (l *memoryLog) sync() {
	l.mu.Lock()
	fsync := l.fsync
	l.mu.Unlock()
	if fsync > 0 {
		<-time.After(fsync)
	}
}

func (l *memoryLog) tell() {
	l.mu.Lock()
	wrote := l.wrote
	l.mu.Unlock()
	if wrote != nil {
		wrote()
	}
}

func (l *memoryLog) slow(fsync time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fsync = fsync
}

func (l *memoryLog) failAppend(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failNext = err
}

// ledger is a StateMachine that records every payload in order and returns its position. Like a store without a WAL, it
// loses unflushed data in a crash.
type ledger struct {
	mu      sync.Mutex
	lines   []string
	applied uint64
	term    uint64 // of the last entry applied
	markers int
	order   error // the first entry that came out of order

	flushed        []string
	flushedApplied uint64
	flushedTerm    uint64
	skipFlush      bool // Flush claims to have flushed
	alone          bool // Restore fails for lack of a source

	pull     func(meta []byte) []byte // if set, replaces the meta passed to Restore
	halfway  bool                     // Restore fails with ErrFailed
	restored func()                   // if set, called once Restore is durable

	failNext error
	gate     chan struct{} // if set, Apply waits on it
}

var errOrder = errors.New("applied out of order or twice")

func (m *ledger) Apply(entries []Entry) ([][]any, error) {
	m.mu.Lock()
	gate := m.gate
	m.mu.Unlock()
	if gate != nil {
		<-gate
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failNext != nil {
		return nil, m.failNext
	}
	results := make([][]any, len(entries))
	for i, e := range entries {
		if e.Index <= m.applied {
			m.order = errOrder
		}
		m.applied, m.term = e.Index, e.Term
		if len(e.Payloads) == 0 {
			m.markers++
		}
		for _, p := range e.Payloads {
			results[i] = append(results[i], len(m.lines))
			m.lines = append(m.lines, string(p))
		}
	}
	return results, nil
}

func (m *ledger) AppliedIndex() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied
}

func (m *ledger) AppliedTerm() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.term
}

func (m *ledger) Flush() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.skipFlush {
		m.flushed, m.flushedApplied, m.flushedTerm = slices.Clone(m.lines), m.applied, m.term
	}
	return nil
}

// SnapshotMeta carries the whole state here; a real one names where to get it.
func (m *ledger) SnapshotMeta() ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	meta := []byte{byte(m.applied >> 8), byte(m.applied), byte(m.term >> 8), byte(m.term)}
	for _, line := range m.lines {
		meta = append(append(meta, line...), '\n')
	}
	return meta, nil
}

func (m *ledger) Restore(meta []byte) error {
	if m.halfway {
		return ErrFailed
	}
	m.mu.Lock()
	alone := m.alone
	m.mu.Unlock()
	if alone {
		return errors.New("nobody to restore from")
	}
	if m.pull != nil {
		meta = m.pull(meta)
	}
	m.mu.Lock()
	m.applied, m.term = uint64(meta[0])<<8|uint64(meta[1]), uint64(meta[2])<<8|uint64(meta[3])
	m.lines = nil
	for line := range bytes.Lines(meta[4:]) {
		m.lines = append(m.lines, string(bytes.TrimSuffix(line, []byte{'\n'})))
	}
	m.mu.Unlock()
	if err := m.Flush(); err != nil || m.restored == nil {
		return err
	}
	m.restored()
	return nil
}

// byNow is a pull function that returns this ledger's current state.
func (m *ledger) byNow([]byte) []byte {
	meta, _ := m.SnapshotMeta()
	return meta
}

func (m *ledger) setAlone(alone bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.alone = alone
}

// crash returns the ledger as it would be after a power loss.
func (m *ledger) crash() *ledger {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.crashLocked()
}

func (m *ledger) crashLocked() *ledger {
	return &ledger{lines: slices.Clone(m.flushed), applied: m.flushedApplied, term: m.flushedTerm,
		flushed: m.flushed, flushedApplied: m.flushedApplied, flushedTerm: m.flushedTerm, skipFlush: m.skipFlush, alone: m.alone}
}

func (m *ledger) all() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.lines)
}
