package consensus

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// electionState is the election state that must survive a replica's removal: its term, its vote, and the end of its log,
// which limits the candidates that it may support. The replica may return under the same ID while a server that missed
// the removal still counts it as a voter. With an empty log it could then elect a second leader. If it was once the
// sole voter, it could elect itself after receiving only the start of the log.
type electionState struct {
	Term, VotedIn uint64
	Voted         []byte
	// LastTerm and Last are the term and the index of the last entry.
	LastTerm, Last uint64
}

const stablePromisesKey = "promises" // without a slash, see SaveElectionState

// errLogIncomplete prevents a returning replica from voting until its log is as complete as before its removal.
var errLogIncomplete = errors.New("consensus: cannot vote until the rebuilt replica has caught up")

// SaveElectionState saves a closed replica's term, vote and log position, so that a later replica on the same Log votes safely.
// Call it before erasing the replica, and preserve the stable values whose keys contain no slash.
func SaveElectionState(log Log) error { return SaveDivergedElectionState(log, LogEnd{}) }

// LogEnd is a leader's term and last log index.
type LogEnd struct{ Term, Index uint64 }

// SaveDivergedElectionState is like [SaveElectionState] for a replica that stopped with a [DivergedError]. The leader's position must have been
// read after the replica closed. A leader in a later term soon overtakes the replica's old log. One that reused the
// same term may have a shorter log, so the saved position is lowered to match; otherwise the replica might never vote
// again.
func SaveDivergedElectionState(log Log, leader LogEnd) error {
	owed, err := loadElectionState(log)
	if err != nil {
		return err
	}
	var now electionState
	var errs [4]error
	stable := stableStore{log}
	now.Term, errs[0] = stable.GetUint64([]byte(raftCurrentTerm))
	now.VotedIn, errs[1] = stable.GetUint64([]byte(raftLastVoteTerm))
	now.Voted, errs[2] = stable.Get([]byte(raftLastVoteCandidate))
	now.LastTerm, now.Last, errs[3] = lastEntry(log)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	if now.Term < owed.Term || now.Term == 0 { // not opened since it was last erased
		return nil
	}
	if now.isBehind(owed) {
		now.LastTerm, now.Last = owed.LastTerm, owed.Last
	}
	if now.LastTerm == leader.Term {
		now.Last = min(now.Last, leader.Index)
	}
	note, err := json.Marshal(now)
	if err != nil {
		return err
	}
	return log.SetStable(stablePromisesKey, note)
}

func loadElectionState(log Log) (p electionState, err error) {
	note, err := log.Stable(stablePromisesKey)
	if err != nil || len(note) == 0 {
		return p, err
	}
	if err := json.Unmarshal(note, &p); err != nil {
		return p, fmt.Errorf("%w: promises: %w", ErrCorrupt, err)
	}
	return p, nil
}

func lastEntry(log Log) (term, index uint64, err error) {
	_, index, err = log.Bounds()
	if err != nil || index == 0 {
		return 0, 0, err
	}
	data, err := log.Get(index)
	if err != nil {
		return 0, 0, err
	}
	var last raft.Log
	err = decodeLogEntry(data, index, &last)
	return last.Term, index, err
}

// isBehind reports whether p's log is less up to date, by raft's election rule.
func (p electionState) isBehind(than electionState) bool {
	return p.LastTerm < than.LastTerm || p.LastTerm == than.LastTerm && p.Last < than.Last
}

// ErasedEnd returns the last index of the log that [SaveElectionState] has recorded. It returns 0 if there is none, or
// once the log has a committed entry from a later term: all that was committed of the erased log precedes that entry,
// and the rest may never be reached.
func (g *Group) ErasedEnd() uint64 {
	erased := g.erased.Load()
	if erased == nil {
		return 0
	}
	applied := g.feed.applied.position()
	if applied.term > erased.LastTerm && applied.index <= g.CommitIndex() {
		g.erased.Store(nil)
		return 0
	}
	return erased.Last
}

// voteStore is a raft.StableStore that enforces the state saved by Leave. Raft's main loop stores a vote's term and
// candidate in two calls, and votes writes both atomically on the second.
type voteStore struct {
	stableStore
	saved  electionState
	term   *persistedTerm
	voteIn uint64 // the term of the vote that is being set
}

func openVotes(log Log, own *persistedTerm) (*voteStore, error) {
	v := &voteStore{stableStore: stableStore{log}, term: own}
	var err error
	if v.saved, err = loadElectionState(log); err != nil {
		return v, err
	}
	term, err := v.GetUint64([]byte(raftCurrentTerm))
	if err != nil || term >= v.saved.Term {
		return v, err
	}
	if v.saved.VotedIn > 0 {
		err = v.setVote(v.saved.VotedIn, v.saved.Voted)
	}
	if err != nil {
		return v, err
	}
	return v, v.SetUint64([]byte(raftCurrentTerm), v.saved.Term) // last, so that a crash repeats the recovery
}

// SetUint64 implements raft.StableStore. An error withholds the vote, since raft casts no vote, even for itself, that
// it cannot persist.
func (v *voteStore) SetUint64(key []byte, value uint64) error {
	switch string(key) {
	case raftCurrentTerm:
		return v.term.raise(value, func() error { return v.stableStore.SetUint64(key, value) })
	case raftLastVoteTerm:
		v.voteIn = value
		if v.saved.Last == 0 {
			return nil
		}
		var has electionState
		var err error
		if has.LastTerm, has.Last, err = lastEntry(v.log); err == nil && has.isBehind(v.saved) {
			err = errLogIncomplete
		}
		return err
	}
	return v.stableStore.SetUint64(key, value)
}

// Set implements raft.StableStore.
func (v *voteStore) Set(key, value []byte) error {
	if string(key) == raftLastVoteCandidate {
		return v.setVote(v.voteIn, value)
	}
	return v.stableStore.Set(key, value)
}
