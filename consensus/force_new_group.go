package consensus

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// ForceNewGroup restarts a group that has permanently lost its majority, with this closed replica as the only voter. Other
// nodes can then be added as new servers.
//
// The whole local log is applied, whether or not it is known to be committed, because this replica and the lost leader
// may have formed a majority. Every acknowledged write that it holds is kept, and unacknowledged ones may appear.
//
// The new history starts at log index first, which must exceed every index that the group has used, so that positions
// held by clients and other shards keep their meaning. The call is idempotent and can be repeated after a crash.
//
// It returns [ErrNotRestored] if the node stopped while restoring a snapshot.
func ForceNewGroup(c Config, first uint64) error {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return err
	}
	if unfinished, err := RestorePending(c.Log, c.Machine); err != nil {
		return err
	} else if unfinished {
		return ErrNotRestored
	}
	g := newGroup(c)
	defer g.cancel()
	if err := g.openStores(); err != nil {
		return err
	}
	if g.snapshots.index() >= first {
		return nil
	}
	if err := g.reconcile(); err != nil {
		return err
	}
	if end := max(g.logs.last, g.feed.applied.load()); end >= first {
		return fmt.Errorf("consensus: the log ends at %d: no history can begin at %d", end, first)
	}
	// Apply the rest of the log and flush the state.
	for index := max(g.logs.first, g.feed.applied.load()+1); index <= g.logs.last; index++ {
		var entry raft.Log
		if found, err := g.logs.read(index, &entry); err != nil {
			return err
		} else if !found {
			return fmt.Errorf("%w: entry %d is missing", ErrLogLost, index)
		}
		if err := g.feed.apply([]*raft.Log{&entry}, make([]any, 1)); err != nil {
			return fmt.Errorf("consensus: applying: %w", err)
		}
	}
	if err := g.config.Machine.Flush(); err != nil {
		return err
	}
	return g.beginAt(first)
}

// beginAt writes the snapshot that starts a new history, in the first term of a new era. Open then aligns the log with
// it. Any state saved by Leave is discarded, because the old servers are no longer members.
func (g *Group) beginAt(first uint64) error {
	owed, err := loadElectionState(g.config.Log)
	if err != nil {
		return err
	}
	now, err := stableStore{g.config.Log}.GetUint64([]byte(raftCurrentTerm))
	if err != nil {
		return err
	}
	meta, err := g.config.Machine.SnapshotMeta()
	if err != nil {
		return fmt.Errorf("consensus: describing the state: %w", err)
	}
	term, data := (max(owed.Term, now)/eraTerms+1)*eraTerms, encodeSnapshotData(g.feed.applied.load(), meta)
	servers := g.config.Bootstrap
	if servers == nil {
		servers = []raft.Server{{ID: raft.ServerID(g.config.ServerID), Address: raft.ServerAddress(g.config.Address)}}
	}
	snapshot, err := firstSnapshot(first, term, servers, data)
	if err != nil {
		return err
	}
	return g.config.Log.SetStables(map[string][]byte{
		stableSnapshotKey:                  snapshot,
		stableRaftPrefix + raftCurrentTerm: binary.LittleEndian.AppendUint64(nil, term),
		stablePromisesKey:                  nil,
	})
}

// eraTerms is the number of terms reserved for each history, or era, of a group.
const eraTerms = 1_000_000_000

// Admits reports whether a request with the given term may be passed to raft. It rejects terms from before [ForceNewGroup].
// Raft follows any leader with a higher term, member or not, so the abandoned voters could otherwise learn the new term
// from a response, elect a leader, and overwrite this replica's state.
func (g *Group) Admits(term uint64) bool { return term/eraTerms >= g.Term()/eraTerms }

// ReplicaInfo summarises the data in a closed replica.
type ReplicaInfo struct {
	// Term and Last identify the last entry in the log, or in the state if that is later.
	Term, Last uint64
	// CommittedAt is when the leader appended the newest entry known to be committed, or zero if that is unknown. Uncommitted
	// entries are ignored, because the group may have continued without them.
	CommittedAt time.Time
	// Complete is false if the node stopped while restoring a snapshot.
	Complete bool
}

// InspectReplica inspects a closed replica without modifying it.
func InspectReplica(log Log, m StateMachine) (r ReplicaInfo, err error) {
	unfinished, err := RestorePending(log, m)
	if err != nil {
		return r, err
	}
	r.Complete = !unfinished
	if r.Term, r.Last, err = lastEntry(log); err != nil {
		return r, err
	}
	committed := m.AppliedIndex()
	if committed >= r.Last {
		r.Term, r.Last = m.AppliedTerm(), committed
	}
	note, err := log.Stable(stableCommittedKey)
	if err != nil {
		return r, err
	}
	if len(note) == 8 {
		committed = max(committed, binary.LittleEndian.Uint64(note))
	}
	first, last, err := log.Bounds()
	for index := min(last, committed); index > 0 && index >= first && r.CommittedAt.IsZero() && err == nil; index-- {
		var entry raft.Log
		var data []byte
		if data, err = log.Get(index); err == nil {
			err = decodeLogEntry(data, index, &entry)
		}
		r.CommittedAt = entry.AppendedAt
	}
	return r, err
}
