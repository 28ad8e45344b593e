package consensus

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"vertebra/consensus/condlock"
)

// maxSnapshotMeta limits the size of a raft snapshot, which holds only metadata.
const maxSnapshotMeta = 1 << 20

const stableSnapshotKey = "consensus/snapshot"

// snapshotStore is raft's SnapshotStore over a Log. A snapshot here is metadata
// of at most 1 MiB, so the newest one is a single stable value, written and synced
// as one; older ones are of no use.
type snapshotStore struct {
	log     Log
	servers *latestConfiguration
	logged  func(index, term uint64) (bool, error) // whether the log has an entry

	// newest is nil until there is a snapshot. Read barriers consult it, so loading it takes no lock.
	newest atomic.Pointer[storedSnapshot]

	mu     condlock.Mutex  // serialises changes, and is held during their disk writes
	before *storedSnapshot // the snapshot that newest replaced
}

// storedSnapshot is stored as JSON. It is written rarely, so readability matters more than size.
type storedSnapshot struct {
	Meta raft.SnapshotMeta
	Data []byte
}

func openSnapshotStore(log Log, servers *latestConfiguration) (*snapshotStore, error) {
	s := &snapshotStore{log: log, servers: servers}
	value, err := log.Stable(stableSnapshotKey)
	if err != nil {
		return nil, fmt.Errorf("consensus: reading the snapshot: %w", err)
	}
	if len(value) == 0 { // never written, or withdrawn
		return s, nil
	}
	newest := new(storedSnapshot)
	if err := json.Unmarshal(value, newest); err != nil {
		return nil, fmt.Errorf("%w: snapshot: %w", ErrCorrupt, err)
	}
	servers.snapshot(newest.Meta)
	s.newest.Store(newest)
	return s, nil
}

// last returns the newest snapshot's index and term, or zeros.
func (s *snapshotStore) last() (index, term uint64) {
	newest := s.newest.Load()
	if newest == nil {
		return 0, 0
	}
	return newest.Meta.Index, newest.Meta.Term
}

func (s *snapshotStore) index() uint64 {
	index, _ := s.last()
	return index
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &snapshotSink{store: s, meta: raft.SnapshotMeta{
		Version:            version,
		ID:                 fmt.Sprintf("%d-%d", term, index),
		Index:              index,
		Term:               term,
		Configuration:      configuration,
		ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	newest := s.newest.Load()
	if newest == nil {
		return nil, nil
	}
	meta := newest.Meta
	return []*raft.SnapshotMeta{&meta}, nil
}

// Open implements raft.SnapshotStore.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	newest := s.newest.Load()
	if newest == nil || newest.Meta.ID != id {
		return nil, nil, fmt.Errorf("consensus: no snapshot %q", id)
	}
	meta := newest.Meta
	return &meta, io.NopCloser(bytes.NewReader(newest.Data)), nil
}

// put stores a snapshot as the newest. It rejects an older one from a delayed message, because the log between the two
// may be gone.
func (s *snapshotStore) put(snapshot *storedSnapshot) error {
	value, err := json.Marshal(snapshot)
	if err != nil {
		return fmt.Errorf("consensus: encoding a snapshot: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	newest := s.newest.Load()
	if newest != nil && snapshot.Meta.Index < newest.Meta.Index {
		return fmt.Errorf("consensus: snapshot at %d is older than the one at %d", snapshot.Meta.Index, newest.Meta.Index)
	}
	if err := s.log.SetStable(stableSnapshotKey, value); err != nil {
		return fmt.Errorf("consensus: storing a snapshot: %w", err)
	}
	// In the other order, Members could take a configuration that the snapshot replaces for committed.
	s.servers.snapshot(snapshot.Meta)
	s.before = s.newest.Swap(snapshot)
	return nil
}

// withdraw removes a received snapshot that could not be restored. If it stayed, the store would reject an older
// snapshot from the next leader, and the replica would be stuck until that leader's next compaction. The snapshot's
// configuration remains in effect, since it is committed.
func (s *snapshotStore) withdraw() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var value []byte
	if s.before != nil {
		if value, err = json.Marshal(s.before); err != nil {
			return fmt.Errorf("consensus: encoding a snapshot: %w", err)
		}
	}
	if err := s.log.SetStable(stableSnapshotKey, value); err != nil {
		return fmt.Errorf("consensus: taking a snapshot back: %w", err)
	}
	s.newest.Store(s.before)
	s.before = nil
	return nil
}

// snapshotSink collects one snapshot. Raft uses it from one goroutine.
type snapshotSink struct {
	store *snapshotStore
	meta  raft.SnapshotMeta
	data  []byte
	own   bool // taken locally rather than received
	over  bool
}

// ID implements raft.SnapshotSink.
func (s *snapshotSink) ID() string { return s.meta.ID }

// Write implements io.Writer.
func (s *snapshotSink) Write(p []byte) (int, error) {
	if len(s.data)+len(p) > maxSnapshotMeta {
		return 0, fmt.Errorf("%w: snapshot metadata over %d bytes", ErrTooLarge, maxSnapshotMeta)
	}
	s.data = append(s.data, p...)
	return len(p), nil
}

// Close implements raft.SnapshotSink and makes the snapshot durable. It rejects a received snapshot whose last entry is
// already in the log, as happens after a delayed message or a lost acknowledgement. Installing it would revert raft to
// the snapshot's older configuration.
func (s *snapshotSink) Close() error {
	if s.over {
		return nil
	}
	s.over = true
	if !s.own {
		if has, err := s.store.logged(s.meta.Index, s.meta.Term); err != nil {
			return err
		} else if has {
			return raft.ErrNothingNewToSnapshot
		}
	}
	s.meta.Size = int64(len(s.data))
	return s.store.put(&storedSnapshot{Meta: s.meta, Data: s.data})
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	s.over = true
	return nil
}

// A snapshot's data: version byte | applied index, 8 bytes | the state machine's meta.
// Raft's own index of a snapshot may be a no-op's; the applied index is the one that
// the state machine knows.
const snapshotDataVersion = 1

func encodeSnapshotData(applied uint64, meta []byte) []byte {
	data := append(make([]byte, 0, 9+len(meta)), snapshotDataVersion)
	data = binary.LittleEndian.AppendUint64(data, applied)
	return append(data, meta...)
}

// RestorePending reports whether the replica stopped while restoring a snapshot.
func RestorePending(log Log, m StateMachine) (bool, error) {
	s, err := openSnapshotStore(log, &latestConfiguration{})
	if err != nil || s.newest.Load() == nil {
		return false, err
	}
	applied, _, err := decodeSnapshotData(s.newest.Load().Data)
	return applied > m.AppliedIndex(), err
}

func decodeSnapshotData(data []byte) (applied uint64, meta []byte, err error) {
	if len(data) < 9 || data[0] != snapshotDataVersion {
		return 0, nil, fmt.Errorf("%w: snapshot data", ErrCorrupt)
	}
	return binary.LittleEndian.Uint64(data[1:]), data[9:], nil
}
