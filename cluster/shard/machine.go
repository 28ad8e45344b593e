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

// Machine is a replica's raft state machine. It applies entries mechanically and contains no policy.
type Machine struct{ Replica *Replica }

// Apply implements consensus.StateMachine.
//
// It puts the commands of all entries into one batch of the store.
func (m Machine) Apply(entries []consensus.Entry) ([][]any, error) {
	batch, err := DecodeEntries(entries)
	if err != nil {
		return nil, fmt.Errorf("cluster: shard %d: %w", m.Replica.ID, err)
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

// apply applies a batch and makes it visible. It waits only for the disk, never for another shard.
func (m Machine) apply(batch []storage.Entry) ([][]any, error) {
	began := m.Replica.Host.Disk.Starts(&m.Replica.Pace.Applying)
	defer func() { m.Replica.Host.Disk.Ends(&m.Replica.Pace.Applying, began, appliesOf) }()
	generation := m.Replica.State.Bounds().Generation
	timer := m.startApply()
	results, err := m.Replica.State.ApplyBatch(batch)
	m.endApply(timer, batch)
	if err != nil {
		return nil, err
	}
	m.Replica.reshaping.wantsCopy.Store(false)
	if Asserts {
		m.Replica.Clock.Base.Now() // a yield point for the simulator before Fed advances
	}
	answers := make([][]any, len(batch))
	for i, entry := range batch {
		answers[i] = make([]any, len(entry.Commands))
		for j := range entry.Commands {
			answers[i][j] = results[i][j]
			m.effects(&entry.Commands[j], results[i][j])
		}
	}
	if m.Replica.settings != nil && (hasWipe(batch) || m.Replica.ReloadPending.CompareAndSwap(true, false)) {
		if err := m.Replica.settings.ReloadControl(m.Replica.State); err != nil {
			return nil, err
		}
	}
	if m.Replica.State.Bounds().Generation != generation {
		if err := m.Replica.Host.Workers.Indexer.updateSearchable(m.Replica); err != nil {
			return nil, err
		}
	}
	m.Replica.Feed.Stall.Lock()
	m.Replica.Feed.Fed.Store(batch[len(batch)-1].Index)
	m.Replica.Feed.Stall.Unlock()
	m.Replica.Jobs.OnApplied(batch, results)
	m.Replica.AdvanceVisible()
	return answers, nil
}

// DecodeEntries decodes raft entries into storage entries.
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

// throttleCatchUp throttles log replication to a learner that is catching up, to protect the node's clients. Voters are not
// throttled, since they may have to lead.
//
// It blocks raft's loop before the append, which applies backpressure to the leader. Throttling only the apply would
// let the whole log arrive at once and saturate both nodes.
func (r *Replica) throttleCatchUp(entries [][]byte) {
	if r.AsFollower.Current.Load() || r.Votes() {
		return
	}
	size := 0
	for _, entry := range entries {
		size += len(entry)
	}
	atMost := maxCatchUpDelay
	if growth := r.AsFollower.headway.note(r.Clock.Base.Now(), r.AsFollower.announced.Load()); growth > 0 {
		atMost = min(atMost, time.Duration(float64(len(entries))/(catchUpBy*growth)*float64(time.Second)))
	}
	_ = r.Host.Workers.Scheduler.WaitBytes(r.Ctx, background.Copy, size, atMost) // fails only if the replica closes
}

// maxCatchUpDelay limits one wait. Up to sixteen parts of an append can queue, and the leader times out after ten seconds
// (transport.Timing.Append).
const maxCatchUpDelay = 500 * time.Millisecond

// catchUpBy is the minimum catch-up rate as a multiple of the shard's write rate. It ensures that a throttled replica
// eventually catches up.
const catchUpBy = 2

// Votes reports whether the replica is a voter of its group, as far as it knows.
func (r *Replica) Votes() bool {
	g := r.Group()
	if g == nil {
		return true // still replaying the local log
	}
	voters, _ := g.Membership.Voters()
	return slices.Contains(voters, raft.ServerID(r.Server))
}

// effects updates the in-memory state after a command is applied.
func (m Machine) effects(c *record.Command, result record.Result) {
	if c.Kind == record.KindMutation && result.Conflict == nil && result.Replay == nil {
		m.Replica.Changes.Add(1)
		m.Replica.Lease.demand.countWrite(&c.Mutation)
		if m.Replica.settings != nil {
			m.Replica.settings.ApplyControl(&c.Mutation)
		}
	}
}

// AppliedIndex implements consensus.StateMachine.
func (m Machine) AppliedIndex() uint64 { return m.Replica.State.AppliedIndex() }

// AppliedTerm implements consensus.StateMachine.
func (m Machine) AppliedTerm() uint64 { return m.Replica.State.AppliedTerm() }

// Flush implements consensus.StateMachine. It makes the applied state durable so that the log can be truncated.
func (m Machine) Flush() error { return m.Replica.State.Flush() }

// SnapshotMeta implements consensus.StateMachine. A raft snapshot carries only the applied index, and the receiver
// pulls the state separately.
func (m Machine) SnapshotMeta() ([]byte, error) { return SnapshotMeta(m.Replica.State) }

// SnapshotMeta returns the raft snapshot payload for state, which is its applied index.
func SnapshotMeta(state *storage.Shard) ([]byte, error) {
	return binary.AppendUvarint(nil, state.AppliedIndex()), nil
}

// Restore implements consensus.StateMachine. It pulls the state from the nearest replica, at or beyond the index in
// meta.
func (m Machine) Restore(meta []byte) error {
	atLeast, n := binary.Uvarint(meta)
	if n <= 0 {
		return fmt.Errorf("%w: snapshot of shard %d", ErrPeerCodec, m.Replica.ID)
	}
	return m.Replica.ReplaceState(atLeast)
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
