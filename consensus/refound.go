package consensus

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Refound makes a closed replica the beginning of a new history of its group, for a group that has lost its majority for good.
// The replica is then the only voter, and others are added as new servers.
//
// All of its log is applied, committed or not: this replica and a leader that is gone may have been the majority. So nothing
// that is here of what was acknowledged is given up, and changes whose clients got no answer may appear.
//
// The new history begins at the log index first, which has to be above every index that the group has ever used: the
// positions of clients, and the marks by which others know what they had, go on to mean what they did. Where the history
// begins there already nothing is changed, so the call can be repeated after a crash.
//
// ErrNotRestored: the state was being replaced by another replica's when the node ended, and is not whole.
func Refound(c Config, first uint64) error {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return err
	}
	if unfinished, err := Unfinished(c.Log, c.Machine); err != nil {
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
	// Apply what the log has behind the state, and make that durable.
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

// beginAt writes the snapshot with which the history begins, in the first term of a new era. Open makes the log fit it. What
// the replica has promised others (see Leave) binds it no longer: they are not of its group any more.
func (g *Group) beginAt(first uint64) error {
	owed, err := recallPromises(g.config.Log)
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
	self := raft.Server{ID: raft.ServerID(g.config.ServerID), Address: raft.ServerAddress(g.config.Address)}
	snapshot, err := firstSnapshot(first, term, []raft.Server{self}, data)
	if err != nil {
		return err
	}
	return g.config.Log.SetStables(map[string][]byte{
		stableSnapshotKey:                  snapshot,
		stableRaftPrefix + raftCurrentTerm: binary.LittleEndian.AppendUint64(nil, term),
		stablePromisesKey:                  nil,
	})
}

// eraTerms is how many terms a history of a group may have.
const eraTerms = 1_000_000_000

// Admits reports whether a request of another server may reach raft: not one from an earlier history of the group. Raft follows
// any leader with a later term, member or not. The voters that were given up would learn this history's term from the first
// answer, elect a leader in the next one, and replace the state here with theirs.
func (g *Group) Admits(term uint64) bool { return term/eraTerms >= g.Term()/eraTerms }

// Rest is what a closed replica has.
type Rest struct {
	// Term and Last are of the last entry of the log, or of the state where that is later.
	Term, Last uint64
	// At is when the leader appended the newest entry that is known to be committed here; zero where none says so. An entry that
	// is only in the log says nothing: others may have gone on without it.
	At time.Time
	// Whole: the state was not being replaced when the node ended.
	Whole bool
}

// Remains says what a closed replica has, and changes nothing.
func Remains(log Log, m StateMachine) (r Rest, err error) {
	unfinished, err := Unfinished(log, m)
	if err != nil {
		return r, err
	}
	r.Whole = !unfinished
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
	for index := min(last, committed); index > 0 && index >= first && r.At.IsZero() && err == nil; index-- {
		var entry raft.Log
		var data []byte
		if data, err = log.Get(index); err == nil {
			err = decodeLogEntry(data, index, &entry)
		}
		r.At = entry.AppendedAt
	}
	return r, err
}
