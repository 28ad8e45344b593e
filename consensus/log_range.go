package consensus

import (
	"errors"
	"fmt"
	"hash/crc64"

	"github.com/hashicorp/raft"
)

// Mark names one entry of a group's history. By raft's log matching a log that has the entry has the same entries before it
// as every other such log.
type Mark struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Sum is a checksum of the entry, 0 where it is not known. It tells two histories apart that have used one term twice, as
	// groups do whose disks went back.
	Sum uint64 `json:"sum,omitempty,string"`
}

// Is reports whether two marks may be of the same entry.
func (m Mark) Is(other Mark) bool {
	return m.Index == other.Index && m.Term == other.Term && (m.Sum == other.Sum || m.Sum == 0 || other.Sum == 0)
}

// Logged is an entry as a log has it.
type Logged struct {
	Index, Term uint64
	// Data is what EntryPayloads reads. Raft's own entries, which no state machine sees, have none.
	Data []byte
}

// Mark names the entry.
func (l Logged) Mark() Mark {
	if len(l.Data) == 0 {
		return Mark{Index: l.Index, Term: l.Term}
	}
	return Mark{l.Index, l.Term, crc64.Checksum(l.Data, tailTable)}
}

// The errors of ReadRange.
var (
	// ErrCompacted: the log begins later, or is of another history.
	ErrCompacted = errors.New("consensus: the log does not reach back so far")
	// ErrBehind: the log has not come so far yet.
	ErrBehind = errors.New("consensus: the log does not reach so far yet")
)

// ReadLogged returns the entry at an index, committed or not.
func ReadLogged(log Log, index uint64) (l Logged, found bool, err error) {
	data, err := log.Get(index)
	if err != nil || data == nil {
		return l, false, err
	}
	var entry raft.Log
	if err := decodeLogEntry(data, index, &entry); err != nil {
		return l, false, err
	}
	l = Logged{Index: index, Term: entry.Term}
	if entry.Type == raft.LogCommand {
		l.Data = entry.Data
	}
	return l, true, nil
}

// ReadRange returns the entries that follow one committed entry, up to another or until they exceed a number of bytes. It may
// be called beside the group that writes the log, on a leader or a follower: a log that has the last entry has only committed
// ones before it.
func ReadRange(log Log, after, through Mark, maxBytes int) (entries []Logged, err error) {
	has := func(m Mark, otherwise error) error {
		l, found, err := ReadLogged(log, m.Index)
		if err == nil && (!found || !l.Mark().Is(m)) {
			return fmt.Errorf("%w: entry %d", otherwise, m.Index)
		}
		return err
	}
	if err := has(through, ErrBehind); err != nil {
		if first, _, _ := log.Bounds(); first > through.Index {
			return nil, fmt.Errorf("%w: entry %d", ErrCompacted, through.Index)
		}
		return nil, err
	}
	for index, size := after.Index+1, 0; index <= through.Index && size < maxBytes; index++ {
		l, found, err := ReadLogged(log, index)
		if err != nil {
			return nil, err
		}
		if !found {
			return nil, fmt.Errorf("%w: entry %d", ErrCompacted, index)
		}
		entries, size = append(entries, l), size+logEntryHeaderSize+len(l.Data)
	}
	// Checked last: a snapshot that was installed meanwhile leaves an empty entry in the place of one that was read, and removes
	// all before it.
	if err := has(after, ErrCompacted); err != nil {
		return nil, err
	}
	return entries, nil
}

// FoundOnState makes a state that has no log the beginning of a group with this server alone, at the log index first. See
// Refound, which does that for a replica with a log. It may be repeated until the group is opened for the first time.
func FoundOnState(c Config, first uint64) error {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return err
	}
	g := newGroup(c)
	defer g.cancel()
	if err := g.openStores(); err != nil {
		return err
	}
	if applied := c.Machine.AppliedIndex(); g.logs.last > 0 || applied >= first {
		return fmt.Errorf("consensus: the state holds %d and the log ends at %d: no history can begin at %d", applied, g.logs.last, first)
	}
	if err := errors.Join(c.Machine.Flush(), stableStore{c.Log}.SetUint64([]byte(raftCurrentTerm), c.Machine.AppliedTerm())); err != nil {
		return err
	}
	return g.beginAt(first)
}
