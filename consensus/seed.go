package consensus

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Seed initialises the log of a group whose state already exists at index, as after a split. It writes a term 1
// snapshot with the initial servers. Every replica that has the state must be seeded identically; the others receive a
// snapshot from the leader. A log that already has a snapshot is left unchanged, so the call can be repeated after a
// crash.
func Seed(log Log, index uint64, servers []raft.Server, meta []byte) error {
	begun, err := log.Stable(stableSnapshotKey)
	if err != nil || len(begun) > 0 {
		return err
	}
	term, err := stableStore{log}.GetUint64([]byte(raftCurrentTerm))
	if err != nil {
		return err
	}
	snapshot, err := firstSnapshot(index, 1, servers, encodeSnapshotData(index, meta))
	if err != nil {
		return err
	}
	return log.SetStables(map[string][]byte{
		stableSnapshotKey:                  snapshot,
		stableRaftPrefix + raftCurrentTerm: binary.LittleEndian.AppendUint64(nil, max(term, 1)),
	})
}

// firstSnapshot encodes the snapshot that starts a history.
func firstSnapshot(index, term uint64, servers []raft.Server, data []byte) ([]byte, error) {
	return json.Marshal(storedSnapshot{Data: data, Meta: raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: raft.Configuration{Servers: servers}, ConfigurationIndex: index,
		Size: int64(len(data)), // the receiver rejects a size mismatch
	}})
}

// restoreRetryInterval is the retry interval of restoreUntilDone.
const restoreRetryInterval = time.Second

// NeedsStateError is returned by StateMachine.Apply, along with the results of the preceding entries, for an entry that
// only other replicas can apply. The group restores a state that includes the entry and then continues.
type NeedsStateError struct {
	Index uint64
	// Meta is given to StateMachine.Restore.
	Meta []byte
}

// Error implements error.
func (e *NeedsStateError) Error() string {
	return fmt.Sprintf("consensus: entry %d needs another replica's state", e.Index)
}

// restoreUntilDone restores a state at or above index, retrying until it succeeds or the group stops. Raft itself sends
// a snapshot only when the entries have been compacted. Entries covered by the new state are skipped afterwards.
func (f *fsmAdapter) restoreUntilDone(index uint64, meta []byte) error {
	for {
		err := f.restore(encodeSnapshotData(index, meta))
		if err == nil || errors.Is(err, ErrFailed) {
			return err
		}
		select {
		case <-f.clock.After(restoreRetryInterval):
		case <-f.closing:
			return ErrClosed
		}
	}
}
