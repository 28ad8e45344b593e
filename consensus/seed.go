package consensus

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Seed writes the beginning of a group whose replicas have their state from elsewhere, at a log index: a snapshot in term 1 with
// the first servers. Every replica that has that state is seeded alike, and one that lacks it gets a copy from the leader. A log
// that has begun is left as it is, so the call can be repeated after a crash.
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

// firstSnapshot is the stored form of a snapshot with which a history begins.
func firstSnapshot(index, term uint64, servers []raft.Server, data []byte) ([]byte, error) {
	return json.Marshal(storedSnapshot{Data: data, Meta: raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: raft.Configuration{Servers: servers}, ConfigurationIndex: index,
		Size: int64(len(data)), // a server that is given another number of bytes refuses them
	}})
}

// restoreAgain is the rest between two tries to get a state that no snapshot of raft's brings.
const restoreAgain = time.Second

// NeedsStateError is what StateMachine.Apply returns, with the results of the entries before it, for an entry that this replica
// cannot apply although others can. The group has the state machine restore a state that includes the entry, and goes on.
type NeedsStateError struct {
	Index uint64
	// Meta is given to StateMachine.Restore.
	Meta []byte
}

// Error implements error.
func (e *NeedsStateError) Error() string {
	return fmt.Sprintf("consensus: entry %d needs another replica's state", e.Index)
}

// restoreUntilDone gives the state machine a state in place of the log up to an index. Raft sends a snapshot only where its log
// no longer has the entries. Those that the state has are skipped afterwards.
func (f *machineFeed) restoreUntilDone(index uint64, meta []byte) error {
	for {
		err := f.restore(encodeSnapshotData(index, meta))
		if err == nil || errors.Is(err, ErrFailed) {
			return err
		}
		select {
		case <-f.clock.After(restoreAgain):
		case <-f.closing:
			return ErrClosed
		}
	}
}
