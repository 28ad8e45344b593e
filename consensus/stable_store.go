package consensus

import (
	"encoding/binary"
	"fmt"
)

// stableStore implements raft.StableStore on a Log. Raft's keys are prefixed to avoid collisions with ours.
type stableStore struct{ log Log }

const stableRaftPrefix = "raft/"

// The keys under which raft keeps its term, and its last vote.
const (
	raftCurrentTerm       = "CurrentTerm"
	raftLastVoteTerm      = "LastVoteTerm"
	raftLastVoteCandidate = "LastVoteCand"
)

// Set implements raft.StableStore.
func (s stableStore) Set(key, value []byte) error {
	return s.log.SetStable(stableRaftPrefix+string(key), value)
}

// setVote writes a vote's term and candidate atomically. Raft repeats a recorded vote without checking the candidate's
// log, so a new term must never be paired with the previous candidate.
func (s stableStore) setVote(term uint64, candidate []byte) error {
	return s.log.SetStables(map[string][]byte{
		stableRaftPrefix + raftLastVoteTerm:      binary.LittleEndian.AppendUint64(nil, term),
		stableRaftPrefix + raftLastVoteCandidate: candidate,
	})
}

// Get implements raft.StableStore.
func (s stableStore) Get(key []byte) ([]byte, error) {
	return s.log.Stable(stableRaftPrefix + string(key))
}

// SetUint64 implements raft.StableStore.
func (s stableStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.LittleEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore.
func (s stableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil || len(value) == 0 {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%w: stable value of %d bytes", ErrCorrupt, len(value))
	}
	return binary.LittleEndian.Uint64(value), nil
}
