package shard

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Machine is a replica as consensus sees it: the state machine that entries are
// applied to. It is mechanical; what it may not do is decide.
type Machine struct{ *Replica }

// Apply implements consensus.StateMachine.
//
// It puts the commands of all entries into one batch of the store.
func (m Machine) Apply(entries []consensus.Entry) ([][]any, error) {
	batch, err := DecodeEntries(entries)
	if err != nil {
		return nil, fmt.Errorf("cluster: shard %d: %w", m.ID, err)
	}
	if !slices.ContainsFunc(batch, func(e storage.Entry) bool { _, absorbs := e.Absorption(); return absorbs }) {
		return m.apply(batch)
	}
	var answers [][]any
	for i := range batch {
		var some [][]any
		if merge, absorbs := batch[i].Absorption(); absorbs {
			some, err = Merger(m).absorb(batch[i], merge)
		} else {
			some, err = m.apply(batch[i : i+1])
		}
		if answers = append(answers, some...); err != nil {
			break
		}
	}
	return answers, err
}

// apply applies entries that wait for nothing but the disk.
func (m Machine) apply(batch []storage.Entry) ([][]any, error) {
	began := m.Host.Disk.Starts(&m.Pace.Applying)
	defer func() { m.Host.Disk.Ends(&m.Pace.Applying, began, appliesOf) }()
	generation := m.State.Bounds().Generation
	timer := m.startApply()
	results, err := m.State.ApplyBatch(batch)
	m.endApply(timer, batch)
	if err != nil {
		return nil, err
	}
	m.wantsCopy.Store(false)
	if Asserts {
		m.Clock.Base.Now() // where the simulator may stall: applied, and not yet fed
	}
	answers := make([][]any, len(batch))
	for i, entry := range batch {
		answers[i] = make([]any, len(entry.Commands))
		for j := range entry.Commands {
			answers[i][j] = results[i][j]
			m.effects(&entry.Commands[j], results[i][j])
		}
	}
	if m.settings != nil && (hasWipe(batch) || m.Recalls.CompareAndSwap(true, false)) {
		if err := m.settings.RecallControl(m.State); err != nil {
			return nil, err
		}
	}
	if m.State.Bounds().Generation != generation {
		if err := m.Host.Indexer.recall(m.Replica); err != nil {
			return nil, err
		}
	}
	m.Stall.Lock()
	m.Fed.Store(batch[len(batch)-1].Index)
	m.Stall.Unlock()
	m.Jobs.OnApplied(batch, results)
	m.Expose()
	return answers, nil
}

// DecodeEntries returns entries of a log as the store applies them.
func DecodeEntries(entries []consensus.Entry) ([]storage.Entry, error) {
	batch := make([]storage.Entry, len(entries))
	for i, entry := range entries {
		commands := make([]record.Command, len(entry.Payloads))
		for j, payload := range entry.Payloads {
			var err error
			if commands[j], err = record.DecodeCommand(payload); err != nil {
				return nil, fmt.Errorf("entry %d: %w", entry.Index, err)
			}
		}
		batch[i] = storage.Entry{Index: entry.Index, Term: entry.Term, Commands: commands}
	}
	return batch, nil
}

// holdBack slows the log down that a replica gets to catch up with, for as long as it has
// no vote: nobody waits for it, and the node has clients. One that votes hurries: it may
// have to lead.
//
// It waits before entries are written, in raft's own loop: the leader sends more when it
// is answered. When only applying them waited, a shard's whole log came at once, and for a
// second both nodes did little else than read, send, sync and flush it.
func (r *Replica) holdBack(entries [][]byte) {
	if r.Current.Load() || r.Votes() {
		return
	}
	size := 0
	for _, entry := range entries {
		size += len(entry)
	}
	atMost := holdBackMost
	if growth := r.headway.note(r.Clock.Base.Now(), r.announced.Load()); growth > 0 {
		atMost = min(atMost, time.Duration(float64(len(entries))/(catchUpBy*growth)*float64(time.Second)))
	}
	_ = r.Host.Scheduler.WaitBytes(r.Ctx, background.Copy, size, atMost) // its end is the replica's
}

// holdBackMost bounds one wait. Sixteen parts of an append may wait behind each other, and
// the leader takes who does not answer for ten seconds for lost (transport.Timing.Append).
const holdBackMost = 500 * time.Millisecond

// catchUpBy is how many times as fast as a shard is written a replica catches up with its
// log, however busy the node is: slower ones might never come to the end of it.
const catchUpBy = 2

// Votes reports whether the replica is a voter of its group, as far as it knows.
func (r *Replica) Votes() bool {
	g := r.Group()
	if g == nil {
		return true // its log is being read again
	}
	voters, _ := g.Voters()
	return slices.Contains(voters, raft.ServerID(r.Server))
}

// effects does what an applied command changes beside the state.
func (m Machine) effects(c *record.Command, result record.Result) {
	if c.Kind == record.KindMutation && result.Conflict == nil && result.Replay == nil {
		m.Changes.Add(1)
		m.Lease.demand.countWrite(&c.Mutation)
		if m.settings != nil {
			m.settings.FollowControl(&c.Mutation)
		}
	}
}

// AppliedIndex implements consensus.StateMachine.
func (m Machine) AppliedIndex() uint64 { return m.State.AppliedIndex() }

// AppliedTerm implements consensus.StateMachine.
func (m Machine) AppliedTerm() uint64 { return m.State.AppliedTerm() }

// Flush implements consensus.StateMachine: what was applied is durable when it
// returns, so that the log that made it may be truncated.
func (m Machine) Flush() error { return m.State.Flush() }

// SnapshotMeta implements consensus.StateMachine: the log index that the state is at. The
// state does not travel through raft: the receiver pulls it.
func (m Machine) SnapshotMeta() ([]byte, error) { return SnapshotMeta(m.State) }

// SnapshotMeta describes a state to other nodes, which then ask for it.
func SnapshotMeta(state *storage.Shard) ([]byte, error) {
	return binary.AppendUvarint(nil, state.AppliedIndex()), nil
}

// Restore implements consensus.StateMachine: the state is pulled from the nearest replica
// that has it, which may be past what the meta names.
func (m Machine) Restore(meta []byte) error {
	atLeast, n := binary.Uvarint(meta)
	if n <= 0 {
		return fmt.Errorf("%w: snapshot of shard %d", ErrPeerCodec, m.ID)
	}
	return m.ReplaceState(atLeast)
}

// hasWipe reports whether any of the entries empties the shard.
func hasWipe(entries []storage.Entry) bool {
	for i := range entries {
		for j := range entries[i].Commands {
			if entries[i].Commands[j].Kind == record.KindWipe {
				return true
			}
		}
	}
	return false
}
