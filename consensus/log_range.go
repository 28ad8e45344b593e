package consensus

import (
	"errors"
	"fmt"
	"hash/crc64"

	"github.com/hashicorp/raft"
)

// EntryID identifies a log entry. By raft's log matching property, all logs that contain the entry agree on the preceding
// ones.
type EntryID struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Sum is the entry's checksum, or 0 if unknown. It distinguishes histories that reused a term after a disk
	// rollback.
	Sum uint64 `json:"sum,omitempty,string"`
}

// Matches reports whether two marks may identify the same entry.
func (m EntryID) Matches(other EntryID) bool {
	return m.Index == other.Index && m.Term == other.Term && (m.Sum == other.Sum || m.Sum == 0 || other.Sum == 0)
}

// RawEntry is an entry read from a log, with its payloads still encoded.
type RawEntry struct {
	Index, Term uint64
	// Data is the input for EntryPayloads. It is empty for raft's internal entries.
	Data []byte
}

// ID returns the entry's identity.
func (l RawEntry) ID() EntryID {
	if len(l.Data) == 0 {
		return EntryID{Index: l.Index, Term: l.Term}
	}
	return EntryID{l.Index, l.Term, crc64.Checksum(l.Data, tailTable)}
}

// The errors of ReadRange.
var (
	// ErrCompacted indicates that the start of the range has been compacted or belongs to another history.
	ErrCompacted = errors.New("consensus: the requested entries are no longer in the log")
	// ErrBehind indicates that the log does not yet contain the end of the range.
	ErrBehind = errors.New("consensus: the requested entries are not in the log yet")
)

// ReadEntry returns the entry at an index, committed or not.
func ReadEntry(log Log, index uint64) (l RawEntry, found bool, err error) {
	data, err := log.Get(index)
	if err != nil || data == nil {
		return l, false, err
	}
	var entry raft.Log
	if err := decodeLogEntry(data, index, &entry); err != nil {
		return l, false, err
	}
	l = RawEntry{Index: index, Term: entry.Term}
	if entry.Type == raft.LogCommand {
		l.Data = entry.Data
	}
	return l, true, nil
}

// ReadRange returns the entries in (after, through], stopping early once they reach maxBytes. Both marks must be
// committed. It may run concurrently with the group, on any replica: in a log that contains through, all earlier
// entries are committed.
func ReadRange(log Log, after, through EntryID, maxBytes int) (entries []RawEntry, err error) {
	has := func(m EntryID, otherwise error) error {
		l, found, err := ReadEntry(log, m.Index)
		if err == nil && (!found || !l.ID().Matches(m)) {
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
		l, found, err := ReadEntry(log, index)
		if err != nil {
			return nil, err
		}
		if !found {
			return nil, fmt.Errorf("%w: entry %d", ErrCompacted, index)
		}
		entries, size = append(entries, l), size+logEntryHeaderSize+len(l.Data)
	}
	// Check this last. A concurrent snapshot installation could have replaced an entry that was read with a
	// placeholder, and would also have removed everything before it.
	if err := has(after, ErrCompacted); err != nil {
		return nil, err
	}
	return entries, nil
}

// BootstrapFromState creates a group from a state that has no log, starting at log index first. Its servers are those of
// c.Bootstrap, which must all make the same call on identical states, or else this server alone. [ForceNewGroup] does
// the same for a replica with a log. The call may be repeated until the group is first opened.
func BootstrapFromState(c Config, first uint64) error {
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
