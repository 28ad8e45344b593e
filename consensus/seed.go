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

// restoreAgain is the rest between two tries to get the state that Config.FirstState names.
const restoreAgain = time.Second

// restoreFirst gives an empty state machine the state that it needs in place of the log's beginning. Raft sends a snapshot only
// where its log no longer has the first entry. The entries that the state has are skipped afterwards.
func (f *machineFeed) restoreFirst() error {
	for {
		err := f.restore(encodeSnapshotData(1, f.firstState))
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
