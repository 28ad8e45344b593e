package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// A cluster that has permanently lost its majority can be recovered from one node's data directory. The directory
// becomes a new single-node cluster, to which other nodes are then added:
//
//   1. Copy the store with hard links, and record that a recovery is in progress, so that no node starts there.
//   2. Make each replica the start of a new history of its shard (consensus.ForceNewGroup).
//   3. Record in the control group that this node holds all shards and that the other nodes are removed.
//   4. Store the new identity and clear the record of step 1, in one atomic write.
//
// Every step is idempotent, so a recovery is simply repeated after a crash. The node gets a new incarnation, so
// messages from lost nodes that come back never reach it. Those nodes exit when they learn of the new cluster through
// gossip. RecoverShards handles the case in which only some shards have lost their majority.

// ErrIncomplete means that a recovery is impossible because the directory lacks shards.
var ErrIncomplete = errors.New("cluster: the data folder does not have all shards")

// Recover turns the data directory of a stopped node into a single-node cluster, after the majority has been lost for
// good. beside names subdirectories that belong to the node's former identity, which are moved next to the copy of the
// store. If the directory lacks a shard, Recover fails without changing anything.
func Recover(ctx context.Context, dir string, keys *sealed.Keyring, beside ...string) error {
	return RecoverOn(ctx, storage.OSFS(), dir, keys, beside...)
}

// RecoverOn is like Recover on the given file system.
func RecoverOn(ctx context.Context, fs storage.FS, dir string, keys *sealed.Keyring, beside ...string) (err error) {
	store, err := datadir.OpenStoppedOn(fs, dir, keys)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	surviving, err := inspectStore(store)
	if err != nil {
		return err
	}
	for _, s := range surviving.Shards {
		if s.Missing {
			return fmt.Errorf("%w: shard %d is missing or incomplete", ErrIncomplete, s.Shard)
		}
	}
	states, err := statesIn(store)
	if err != nil {
		return err
	}
	if !shard.Covers(shard.ClaimsOf(states)) {
		return fmt.Errorf("%w: shards created by splits are missing", ErrIncomplete)
	}
	goal, err := datadir.BeginRecovery(store, dir, surviving.Identity, surviving.nextEra())
	if err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.RecoveryBegun)
	if states, err = forceNewGroups(store, goal, nil); err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.RecoveryRefounded)
	if err := thaw(states); err != nil {
		return err
	}
	holdings := datadir.Holdings{}
	if raw, err := store.Log(0).Stable(datadir.HoldingsKey); err != nil || len(raw) > 0 && json.Unmarshal(raw, &holdings) != nil {
		return errors.Join(err, fmt.Errorf("%w: the list of its replicas", base.ErrDamaged))
	}
	for id := range holdings { // a shard without a state was merged; the node erases its log at startup
		holdings[id] = datadir.Holding{How: datadir.Erasing}
	}
	for _, state := range states {
		holdings[base.ShardID(state.ID())] = datadir.Holding{How: datadir.Added}
	}
	var notes map[string][]byte
	err = changeControl(ctx, store, goal.Self, func(v *storage.View) (record.Mutation, error) {
		changes, err := control.MakeSoleNode(v, store.Log(0), placement.Server(goal.Self), goal.Cluster, states)
		if err == nil {
			notes, err = changes.Notes, changes.BarPreviousCluster(v, goal.Cluster)
		}
		return changes.Change, err
	})
	if err != nil {
		return fmt.Errorf("cluster: the control group: %w", err)
	}
	faultpoint.Reach(ctx, faultpoint.RecoveryAdopted)
	if notes[datadir.HoldingsKey], err = json.Marshal(holdings); err != nil {
		return err
	}
	return goal.End(fs, store, dir, notes, beside...)
}

// forceNewGroups starts a new history for the given shards, or for all if only is nil, and returns the resulting
// states. It makes several passes: an unapplied split creates another shard, and an unapplied merge must wait until the
// absorbed shard's log has been applied.
func forceNewGroups(store *storage.Store, goal datadir.Recovery, only []base.ShardID) ([]*storage.Shard, error) {
	done := map[storage.ShardID]bool{}
	for {
		states, err := statesIn(store)
		if err != nil {
			return nil, err
		}
		before := len(done)
		var waits error
		for _, state := range states {
			if done[state.ID()] || !store.Has(state.ID()) || only != nil && !slices.Contains(only, base.ShardID(state.ID())) {
				continue
			}
			if err := forceNewGroup(store, base.ShardID(state.ID()), goal); errors.Is(err, storage.ErrNoNeighbour) {
				waits = fmt.Errorf("%w: shard %d: %w", ErrIncomplete, state.ID(), err)
			} else if err != nil {
				return nil, fmt.Errorf("cluster: shard %d: %w", state.ID(), err)
			} else {
				done[state.ID()] = true
			}
		}
		if len(done) == before {
			return states, waits
		}
	}
}

// thaw abandons unfinished merges. They cannot always be completed: the replicas in one directory end at different
// times, so the two shards need not be neighbours here.
func thaw(states []*storage.Shard) error {
	for _, state := range states {
		if err := state.Thaw(); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", state.ID(), err)
		}
	}
	return nil
}

// offlineGroup returns the raft configuration and the state of a stopped node's shard, with self as the only server.
func offlineGroup(
	store *storage.Store, id base.ShardID, self datadir.Identity,
) (consensus.Config, *storage.Shard, error) {
	states, err := statesIn(store)
	at := slices.IndexFunc(states, func(s *storage.Shard) bool { return base.ShardID(s.ID()) == id })
	if err != nil || at < 0 {
		return consensus.Config{}, nil, cmp.Or(err, ErrIncomplete)
	}
	return consensus.Config{
		Group: uint32(id), ServerID: self.String(), Address: self.String(), Log: store.Log(uint32(id)), Machine: offline{states[at]},
	}, states[at], nil
}

// forceNewGroup makes a replica the start of its shard's new history. It is idempotent.
func forceNewGroup(store *storage.Store, id base.ShardID, goal datadir.Recovery) error {
	group, state, err := offlineGroup(store, id, goal.Self)
	if err != nil {
		return err
	}
	born, err := state.InitialServers()
	_, last, failed := group.Log.Bounds()
	if err = errors.Join(err, failed); err == nil && born != nil && last == 0 { // created by a split and never opened
		err = shard.SeedLog(store, state)
	}
	if err != nil {
		return err
	}
	return consensus.ForceNewGroup(group, goal.Era<<record.EraBits)
}

// changeControl commits a mutation through the log of a control group whose new history has just started.
func changeControl(
	ctx context.Context, store *storage.Store, self datadir.Identity, rule func(*storage.View) (record.Mutation, error),
) error {
	return withGroup(ctx, store, 0, self, func(group *consensus.Group, state *storage.Shard) error {
		change, err := decide(state, rule)
		if err != nil {
			return err
		}
		return commit(ctx, group, state, change)
	})
}

// withGroup calls use while a stopped node leads a shard of which it is the only voter, and then flushes the state.
func withGroup(
	ctx context.Context, store *storage.Store, id base.ShardID, self datadir.Identity,
	use func(*consensus.Group, *storage.Shard) error,
) (err error) {
	config, state, err := offlineGroup(store, id, self)
	if err != nil {
		return err
	}
	group, err := consensus.Open(config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, group.Close(context.WithoutCancel(ctx))) }()
	if err := group.Leadership.AwaitLeadership(ctx); err != nil {
		return err
	}
	if err := use(group, state); err != nil {
		return err
	}
	return state.Flush()
}

// decide runs a rule on a state as it is now.
func decide(state *storage.Shard, rule func(*storage.View) (record.Mutation, error)) (record.Mutation, error) {
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return record.Mutation{}, err
	}
	defer view.Close()
	return rule(view)
}

// commit applies a mutation through a group's log.
func commit(ctx context.Context, group *consensus.Group, state *storage.Shard, change record.Mutation) error {
	change.Time = time.Now().UnixMicro()
	if err := state.CheckMutation(&change); err != nil {
		return err // applying it would stop the shard permanently
	}
	command := record.Command{Kind: record.KindMutation, Mutation: change}
	payload, err := command.AppendBinary(nil)
	if err != nil {
		return err
	}
	applied, err := group.Propose(ctx, consensus.Proposal{Payload: payload})
	if err != nil {
		return err
	}
	if conflict := applied.Result.(record.Result).Conflict; conflict != nil {
		return fmt.Errorf("%s was changed meanwhile", conflict.Key.Subject)
	}
	return nil
}

// offline adapts the state of a stopped node's shard to consensus.StateMachine. The search index catches up from the
// store's queue when the node starts.
type offline struct{ *storage.Shard }

// Apply implements consensus.StateMachine.
func (m offline) Apply(entries []consensus.Entry) ([][]any, error) {
	batch, err := shard.DecodeEntries(entries)
	if err != nil {
		return nil, err
	}
	results, err := m.ApplyBatch(batch)
	if err != nil {
		return nil, err
	}
	outputs := make([][]any, len(results))
	for i := range results {
		for _, result := range results[i] {
			outputs[i] = append(outputs[i], result)
		}
	}
	return outputs, nil
}

// SnapshotMeta implements consensus.StateMachine.
func (m offline) SnapshotMeta() ([]byte, error) { return shard.SnapshotMeta(m.Shard) }

// Restore implements consensus.StateMachine. It fails, because there is no peer to fetch a snapshot from.
func (m offline) Restore([]byte) error { return consensus.ErrNotRestored }
