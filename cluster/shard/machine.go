package shard

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/cluster/rpc"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// machine is a replica's raft state machine. It applies entries mechanically and contains no policy.
type machine struct{ replica *Replica }

// Apply implements consensus.StateMachine.
//
// It puts the commands of all entries into one batch of the store.
func (m machine) Apply(entries []consensus.Entry) ([][]any, error) {
	batch, err := DecodeEntries(entries)
	if err != nil {
		return nil, fmt.Errorf("cluster: shard %d: %w", m.replica.ID, err)
	}
	if !slices.ContainsFunc(batch, func(e storage.Entry) bool { _, absorbs := e.Absorption(); return absorbs }) {
		return m.apply(batch)
	}
	var responses [][]any
	for i := range batch {
		var some [][]any
		if merge, absorbs := batch[i].Absorption(); absorbs {
			some, err = m.replica.absorb(batch[i], merge)
		} else {
			some, err = m.apply(batch[i : i+1])
		}
		responses = append(responses, some...)
		if err != nil {
			break
		}
	}
	return responses, err
}

// apply applies a batch and makes it visible. It waits only for the disk, never for another shard.
func (m machine) apply(batch []storage.Entry) ([][]any, error) {
	h, applying := m.replica.Host, &m.replica.activity.applying
	began := applying.begin(h)
	defer func() { h.Disk.RecordApply(applying.end(h, began)) }()
	generation := m.replica.State.Bounds().Generation
	timer := m.startApply()
	results, err := m.replica.State.ApplyBatch(batch)
	m.endApply(timer, batch)
	if err != nil {
		return nil, err
	}
	m.replica.reshaping.wantsCopy.Store(false)
	if Asserts {
		m.replica.Clock.Base.Now() // a yield point for the simulator before fed advances
	}
	responses := make([][]any, len(batch))
	for i, entry := range batch {
		responses[i] = make([]any, len(entry.Commands))
		for j := range entry.Commands {
			responses[i][j] = results[i][j]
			m.effects(&entry.Commands[j], results[i][j])
		}
	}
	if m.replica.settings != nil && (hasWipe(batch) || m.replica.reloadPending.CompareAndSwap(true, false)) {
		if err := m.replica.settings.ReloadControl(m.replica.State); err != nil {
			return nil, err
		}
	}
	if m.replica.State.Bounds().Generation != generation {
		if err := m.replica.Host.Workers.Indexer.UpdateSearchable(&m.replica.Indexing); err != nil {
			return nil, err
		}
	}
	if m.replica.settings != nil {
		m.replica.feed.tables.note(m.replica.feed.fed.Load(), batch)
	}
	m.replica.feed.stall.Lock()
	m.replica.feed.fed.Store(batch[len(batch)-1].Index)
	m.replica.feed.stall.Unlock()
	m.replica.Jobs.OnApplied(batch, results)
	m.replica.AdvanceVisible()
	return responses, nil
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
	if r.asFollower.current.Load() || r.Votes() {
		return
	}
	size := 0
	for _, entry := range entries {
		size += len(entry)
	}
	atMost := maxCatchUpDelay
	if growth := r.asFollower.headway.note(r.Clock.Base.Now(), r.asFollower.announced.Load()); growth > 0 {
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
func (m machine) effects(c *record.Command, result record.Result) {
	if c.Kind == record.KindMutation && result.Conflict == nil && result.Replay == nil {
		m.replica.changes.Add(1)
		if m.replica.settings != nil {
			m.replica.settings.ApplyControl(&c.Mutation)
		}
	}
}

// AppliedIndex implements consensus.StateMachine.
func (m machine) AppliedIndex() uint64 { return m.replica.State.AppliedIndex() }

// AppliedTerm implements consensus.StateMachine.
func (m machine) AppliedTerm() uint64 { return m.replica.State.AppliedTerm() }

// Flush implements consensus.StateMachine. It makes the applied state durable so that the log can be truncated.
func (m machine) Flush() error { return m.replica.State.Flush() }

// SnapshotMeta implements consensus.StateMachine. A raft snapshot carries only the applied index, and the receiver
// pulls the state separately.
func (m machine) SnapshotMeta() ([]byte, error) { return SnapshotMeta(m.replica.State) }

// SnapshotMeta returns the raft snapshot payload for state, which is its applied index.
func SnapshotMeta(state *storage.Shard) ([]byte, error) {
	return binary.AppendUvarint(nil, state.AppliedIndex()), nil
}

// Restore implements consensus.StateMachine. It pulls the state from the nearest replica, at or beyond the index in
// meta.
func (m machine) Restore(meta []byte) error {
	atLeast, n := binary.Uvarint(meta)
	if n <= 0 {
		return fmt.Errorf("%w: snapshot of shard %d", rpc.ErrPeerCodec, m.replica.ID)
	}
	return m.replica.ReplaceState(atLeast)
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
