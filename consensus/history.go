package consensus

import (
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"slices"

	"github.com/hashicorp/raft"
)

// This file detects a group that has continued from an earlier state. If disks are rolled back, for example from a
// machine snapshot or a backup, a majority can proceed without entries that it had committed. There are two symptoms:
//
//   - The leader tries to overwrite locally committed entries with entries of another term. The log store rejects this.
//   - The group reuses a term, so that different entries have the same index and term, and raft does not notice. A
//     follower therefore compares its latest entries' contents with the leader's; see [history.CheckDivergence].
//
// In both cases the replica stops with a DivergedError, and its log and state are left intact.

// history tracks how much of the local log is committed, and compares it with other replicas' logs.
type history struct {
	*core
	// committedBefore and before are the known commit index and the log's extent at Open. They are immutable
	// afterwards.
	committedBefore uint64
	before          Extent
	noted           uint64 // last persisted commit index; guarded by the log store's write lock
}

// stableCommittedKey stores the last known commit index. The applied index is a weaker bound after a power loss,
// because state becomes durable later than the log.
const stableCommittedKey = "consensus/committed"

// loadCommitIndex loads the persisted commit index.
func (h *history) loadCommitIndex() error {
	note, err := h.config.Log.Stable(stableCommittedKey)
	if err != nil {
		return fmt.Errorf("consensus: reading the commit index: %w", err)
	}
	if len(note) == 8 { // ignoring a malformed value only weakens detection
		h.committedBefore = binary.LittleEndian.Uint64(note)
	}
	h.before, err = h.Extent(false)
	return err
}

// saveCommitIndex persists the commit index. It is called before each append and shares its sync.
func (h *history) saveCommitIndex() error {
	r := h.running.Load()
	if r == nil {
		return nil
	}
	committed := r.CommitIndex()
	if committed <= h.noted {
		return nil
	}
	h.noted = committed
	return h.config.Log.SetStableNoSync(stableCommittedKey, binary.LittleEndian.AppendUint64(nil, committed))
}

// committed returns the index through which the local log is known to be committed.
func (h *history) committed() uint64 {
	known := h.committedBefore
	// While a received snapshot is being restored, the log may still hold uncommitted entries below its index.
	if index, term := h.snapshots.last(); index > known {
		if has, err := h.logs.has(index, term); err == nil && has {
			known = index
		}
	}
	if r := h.running.Load(); r != nil {
		known = max(known, r.CommitIndex())
	}
	applied := h.feed.applied.position()
	if applied.index <= known {
		return known
	}
	// A restored state may be ahead of the log, which may then still hold uncommitted entries.
	if has, err := h.logs.has(applied.index, applied.term); err != nil || !has {
		return known
	}
	return applied.index
}

// Extent records a replica's applied index and the end of its log.
type Extent struct {
	Applied uint64
	// Last is the index of the last entry of the log, and LastTerm its term.
	Last, LastTerm uint64
}

// Tail summarises a leader's latest entries, up to the end of a follower's log.
type Tail struct {
	// Term is the leader's term, and Last is its last log index.
	Term, Last uint64
	// First is the index of the first of Entries.
	First   uint64
	Entries []EntrySum
}

// EntrySum holds an entry's term and a checksum of its type and data.
type EntrySum struct{ Term, Sum uint64 }

const (
	// tailEntries and tailBytes limit a Tail. A short one suffices, because diverged logs differ in every later entry
	// that has a payload.
	tailEntries = 64
	tailBytes   = 1 << 20
)

var tailTable = crc64.MakeTable(crc64.ECMA)

// Extent returns the replica's current extent or, if atStart is set, its extent at Open, before it received any
// entries.
func (h *history) Extent(atStart bool) (e Extent, err error) {
	if atStart {
		return h.before, nil
	}
	e.Applied = h.feed.applied.load()
	e.LastTerm, e.Last, err = lastEntry(h.config.Log)
	return e, err
}

// Tail summarises this log for comparison by a follower whose log ends at upTo. The caller must have established term
// as leader, unless it is a candidate responding to a voter.
//
// The result has no entries if upTo has been compacted. That is harmless: a leader retains thousands of entries
// (Limits.TrailingEntries), followers compare within a second, and one that is further behind receives a snapshot.
func (h *history) Tail(term, upTo uint64) (t Tail, err error) {
	t.Term = term
	t.Last, _ = h.logs.LastIndex()
	for index, size := min(upTo, t.Last), 0; index > 0 && len(t.Entries) < tailEntries && size < tailBytes; index-- {
		sum, bytes, found, err := h.sum(index)
		if err != nil {
			return t, err
		}
		if !found {
			break
		}
		t.First, t.Entries, size = index, append(t.Entries, sum), size+bytes
	}
	slices.Reverse(t.Entries)
	return t, nil
}

// sum returns an entry's checksum. It reports not found for a missing entry, and for a no-op at the start of the log,
// which may be the placeholder for a snapshot's last entry.
func (h *history) sum(index uint64) (sum EntrySum, bytes int, found bool, err error) {
	var l raft.Log
	if found, err = h.logs.read(index, &l); err != nil || !found {
		return sum, 0, false, err
	}
	if first, _ := h.logs.FirstIndex(); index <= first && l.Type == raft.LogNoop {
		return sum, 0, false, nil
	}
	return EntrySum{l.Term, crc64.Update(crc64.Checksum([]byte{byte(l.Type)}, tailTable), tailTable, l.Data)}, len(l.Data), true, nil
}

// CheckDivergence compares this replica with a leader whose term is at least this node's. The extent must have been read before
// the tail was requested. If the logs have diverged, CheckDivergence stops the group and returns a [DivergedError].
//
// It checks three properties of a healthy group:
//
//   - The leader has every committed entry, and so every entry applied anywhere.
//   - The leader has every entry of its own term, because it created them.
//   - Entries with the same index and term are identical.
func (h *history) CheckDivergence(own Extent, leader Tail) error {
	sound := leader.Last >= own.Applied && (leader.Last >= own.Last || own.LastTerm < leader.Term)
	committed := h.committed()
	differs, err := h.differs(leader, committed)
	if err != nil {
		return err
	}
	if sound && !differs {
		return nil
	}
	err = fmt.Errorf("%w: %w", ErrFailed, &DivergedError{Committed: committed})
	h.fail(err)
	return err
}

// differs reports whether other conflicts with a local entry that is committed or has the same term.
func (h *history) differs(other Tail, committed uint64) (bool, error) {
	for i, want := range other.Entries {
		index := other.First + uint64(i)
		have, _, found, err := h.sum(index)
		if err != nil {
			return false, err
		}
		if found && have != want && (have.Term == want.Term || index <= committed) {
			return true, nil
		}
	}
	return false, nil
}
