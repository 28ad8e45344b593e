package consensus

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
)

const stableRestoredKey = "consensus/restored"

// restoreMarker is a durable marker that allows the state to be ahead of the log. A snapshot's source keeps applying
// entries, so Restore may finish above the snapshot's index and beyond the end of the local log. Without the marker,
// that would look like a log that had lost acknowledged entries.
//
// Accepting such a state is safe. The entries in the gap were applied elsewhere, so they are committed, and durable on
// a majority that excludes this replica. Every future leader therefore has them and will send them, and the state
// machine skips them.
//
// The marker is written in two steps, because the state becomes durable in between:
//
//   - "began A" precedes Restore, while the state is below A. Nothing is applied during a restore, so a state found at
//     or above A must come from it.
//   - "ended R" follows a Restore that finished at R. The state may be ahead of the log up to R.
//
// The marker is removed once the log reaches R. From then on, a short log again indicates data loss.
type restoreMarker struct {
	log Log
	// ahead is R while the log ends below it, else 0.
	ahead atomic.Uint64
}

const (
	restoreBegan = 1
	restoreEnded = 2
)

func (n *restoreMarker) write(kind byte, index uint64) error {
	if err := n.log.SetStable(stableRestoredKey, binary.LittleEndian.AppendUint64([]byte{kind}, index)); err != nil {
		return fmt.Errorf("consensus: noting a restore: %w", err)
	}
	return nil
}

// begin must be called before restoring to index or later.
func (n *restoreMarker) begin(index uint64) error { return n.write(restoreBegan, index) }

// end must be called after a Restore that finished at index, before anything else is applied.
func (n *restoreMarker) end(index uint64) error {
	if err := n.write(restoreEnded, index); err != nil {
		return err
	}
	n.ahead.Store(index)
	return nil
}

// failed reverts the marker after a failed Restore. An earlier restore may still have left the state ahead of the log.
func (n *restoreMarker) failed() error {
	if ahead := n.ahead.Load(); ahead > 0 {
		return n.write(restoreEnded, ahead)
	}
	return n.forget()
}

// forget removes the marker.
func (n *restoreMarker) forget() error {
	n.ahead.Store(0)
	if err := n.log.SetStable(stableRestoredKey, nil); err != nil {
		return fmt.Errorf("consensus: forgetting a restore: %w", err)
	}
	return nil
}

// reached removes the marker once the durable log has caught up with the restored state.
func (n *restoreMarker) reached(last uint64) error {
	if ahead := n.ahead.Load(); ahead == 0 || last < ahead {
		return nil
	}
	return n.forget()
}

// recover loads the marker at startup, and completes it if a crash occurred just after Restore. applied is the state's
// index on disk.
func (n *restoreMarker) recover(applied uint64) error {
	note, err := n.log.Stable(stableRestoredKey)
	if err != nil {
		return fmt.Errorf("consensus: reading the note of a restore: %w", err)
	}
	if len(note) == 0 {
		return nil
	}
	if len(note) != 9 || note[0] < restoreBegan || note[0] > restoreEnded {
		return fmt.Errorf("%w: note of a restore", ErrCorrupt)
	}
	index := binary.LittleEndian.Uint64(note[1:])
	if note[0] == restoreEnded {
		n.ahead.Store(index)
		return nil
	}
	if applied < index {
		return nil // the restore did not finish; Open repeats it
	}
	return n.end(applied)
}
