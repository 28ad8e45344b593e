package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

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

// eraBits separates the histories of a cluster: the log indexes of era n start at n << eraBits. No log grows that long.
const eraBits = 40

// SurvivingState describes the data that survives on a stopped node.
type SurvivingState struct {
	Identity datadir.Identity
	Shards   []SurvivingShard
	// Others are the cluster's other nodes.
	Others []placement.Node
	// Removed are the ids of its former nodes.
	Removed []string
	// Cluster is the cluster's id in archives, or empty if it has none yet.
	Cluster string
	// Archives are the locations of the schedule and of the last backup.
	Archives []string
}

// SurvivingShard describes a stopped node's replica of one shard.
type SurvivingShard struct {
	Shard ShardID
	// Missing is true if the node has no replica, or only part of one.
	Missing bool
	// BeforeSplit is true if the placement shows a split or merge that the replica has not applied.
	BeforeSplit bool
	// Term and Last identify the last log entry. Replicas are ranked by term first and by index second.
	Term, Last uint64
	// CompleteTo is the time of the newest committed change. The replica has every write acknowledged before it.
	CompleteTo time.Time
	// VoterCount is the shard's number of voters. Voters lists those that are still members of the cluster.
	VoterCount int `json:"Seats"`
	Voters     []string
}

// errIncomplete means that a recovery is impossible because the directory lacks shards.
var errIncomplete = errors.New("cluster: the data folder does not have all shards")

// Inspect describes the data directory of a stopped node without changing it. It returns the errors of ReadIdentity.
func Inspect(dir string, keys *sealed.Keyring) (SurvivingState, error) {
	return InspectOn(storage.OSFS(), dir, keys)
}

// InspectOn is like Inspect on the given file system.
func InspectOn(fs storage.FS, dir string, keys *sealed.Keyring) (remains SurvivingState, err error) {
	err = datadir.ReadOn(fs, dir, keys, func(store *storage.Store) error {
		remains, err = inspectStore(store)
		return err
	})
	return remains, err
}

func inspectStore(store *storage.Store) (r SurvivingState, err error) {
	log := store.Log(0)
	if r.Identity, err = datadir.IdentityIn(log); err != nil {
		return r, err
	}
	shards, err := control.InitialShardCount(log)
	if err != nil {
		return r, err
	}
	if shards == 0 {
		return r, fmt.Errorf("%w: the node has not joined a cluster yet", errIncomplete)
	}
	stored, err := statesIn(store)
	if err != nil {
		return r, err
	}
	unfit, err := unappliableMerges(store, stored)
	if err != nil {
		return r, err
	}
	whole := shard.Covers(shard.ClaimsOf(stored))
	states := map[ShardID]*storage.Shard{}
	for id := range ShardID(shards + 1) {
		if !whole { // if all slots are covered, an absent shard was merged
			states[id] = nil
		}
	}
	for _, s := range stored { // includes shards created by splits
		states[ShardID(s.ID())] = s
	}
	for _, id := range slices.Sorted(maps.Keys(states)) {
		remains := SurvivingShard{Shard: id, Missing: true}
		if state := states[id]; state != nil {
			end, err := consensus.InspectReplica(store.Log(uint32(id)), offline{state})
			if err != nil {
				return r, fmt.Errorf("cluster: shard %d: %w", id, err)
			}
			remains = SurvivingShard{Shard: id, Missing: !end.Complete || unfit[id], Term: end.Term, Last: end.Last, CompleteTo: end.CommittedAt}
			if applied := time.UnixMicro(state.Time()); applied.After(end.CommittedAt) {
				remains.CompleteTo = applied
			}
		}
		r.Shards = append(r.Shards, remains)
	}
	if r.Shards[0].Missing {
		return r, nil
	}
	if err := r.readArchives(log, states[0]); err != nil {
		return r, err
	}
	known, err := controlIn(log, states[0])
	for _, of := range known.Nodes {
		if of.State == placement.Removed {
			r.Removed = append(r.Removed, of.ID)
		} else if of.ID != r.Identity.Node {
			r.Others = append(r.Others, of)
		}
	}
	r.Shards = slices.DeleteFunc(r.Shards, func(s SurvivingShard) bool {
		_, placed := known.Placement.Shard(placement.ShardID(s.Shard))
		return states[s.Shard] == nil && !placed && known.Placement.Retired > 0
	})
	for _, of := range known.Placement.Shards {
		if _, listed := states[ShardID(of.ID)]; !listed && !whole {
			r.Shards = append(r.Shards, SurvivingShard{Shard: ShardID(of.ID), Missing: true})
		}
	}
	slices.SortFunc(r.Shards, func(a, b SurvivingShard) int { return int(a.Shard) - int(b.Shard) })
	for i := range r.Shards {
		s := &r.Shards[i]
		if of, _ := known.Placement.Shard(placement.ShardID(s.Shard)); !s.Missing {
			s.BeforeSplit = states[s.Shard].Bounds().Generation < of.Generation
		}
		for _, replica := range known.Placement.ReplicasOf(placement.ShardID(s.Shard)) {
			if replica.Role != placement.Voter {
				continue
			}
			s.VoterCount++
			if of, _ := known.Node(replica.Server.Node); of.Server() == replica.Server && of.State != placement.Removed {
				s.Voters = append(s.Voters, of.ID)
			}
		}
	}
	return r, err
}

// statesIn opens the states of a stopped node's shards. States are flushed only occasionally, so after a kill a young
// shard may consist of nothing but its complete log.
func statesIn(store *storage.Store) ([]*storage.Shard, error) {
	states, err := store.OpenAllShards()
	if err != nil {
		return nil, err
	}
	formed, err := control.InitialShardCount(store.Log(0))
	if err != nil {
		return nil, err
	}
	for id := range storage.ShardID(formed + 1) {
		first, _, err := store.Log(uint32(id)).Bounds()
		if err != nil {
			return nil, err
		}
		if first != 1 || slices.ContainsFunc(states, func(s *storage.Shard) bool { return s.ID() == id }) {
			continue
		}
		slots := shard.SlotsOf(ShardID(id), formed)
		state, err := store.Shard(id, slots.Low, slots.High)
		if err == nil {
			states = append(states, state)
		} else if !errors.Is(err, storage.ErrShardRange) { // it was split, and the other half is here
			return nil, err
		}
	}
	slices.SortFunc(states, func(a, b *storage.Shard) int { return cmp.Compare(a.ID(), b.ID()) })
	return states, nil
}

// unappliableMerges returns the shards whose logs contain a merge that this store cannot apply, because the node missed the
// freeze and had not yet received a snapshot of the merged shard.
func unappliableMerges(store *storage.Store, states []*storage.Shard) (map[ShardID]bool, error) {
	frozen, absorbs := map[record.Merge]bool{}, map[record.Merge]ShardID{}
	for _, s := range states {
		frozen[record.Merge{With: uint16(s.ID()), Frozen: s.Bounds().FrozenAt}] = true
		log := store.Log(uint32(s.ID()))
		first, last, err := log.Bounds()
		for index := max(first, s.AppliedIndex()+1); index <= last && s.ID() > 0 && err == nil; index++ {
			var commands []record.Command
			commands, err = loggedCommands(log, index)
			for _, c := range commands {
				if c.Kind == record.KindFreeze {
					frozen[record.Merge{With: uint16(s.ID()), Frozen: index}] = true
				} else if c.Kind == record.KindAbsorb && c.Merge.Generation >= s.Bounds().Generation {
					absorbs[record.Merge{With: c.Merge.With, Frozen: c.Merge.Frozen}] = ShardID(s.ID())
				}
			}
		}
		if err != nil {
			return nil, fmt.Errorf("cluster: shard %d: %w", s.ID(), err)
		}
	}
	lacking := map[ShardID]bool{}
	for merge, id := range absorbs {
		lacking[id] = lacking[id] || !frozen[merge]
	}
	return lacking, nil
}

// loggedCommands returns the commands in a log entry. Raft's internal entries have none.
func loggedCommands(log *storage.Log, index uint64) ([]record.Command, error) {
	logged, _, err := consensus.ReadEntry(log, index)
	if err != nil || len(logged.Data) == 0 {
		return nil, err
	}
	payloads, err := consensus.EntryPayloads(nil, logged.Data)
	if err != nil {
		return nil, err
	}
	entries, err := shard.DecodeEntries([]consensus.Entry{{Index: index, Payloads: payloads}})
	if err != nil {
		return nil, err
	}
	return entries[0].Commands, nil
}

// unappliedSettings returns the unapplied writes to control records in the control group's log. The state may still belong
// to the era before the log's.
func unappliedSettings(log *storage.Log, state *storage.Shard) (later []record.Write, err error) {
	first, last, err := log.Bounds()
	for index := max(first, state.AppliedIndex()+1); index <= last && err == nil; index++ {
		var commands []record.Command
		commands, err = loggedCommands(log, index)
		for _, command := range commands {
			later = append(later, slices.DeleteFunc(command.Mutation.Writes, func(w record.Write) bool { return w.Key.Table != record.Settings })...)
		}
	}
	return later, err
}

// controlIn returns the nodes and the placement known to a stopped node, including unapplied log entries.
func controlIn(log *storage.Log, state *storage.Shard) (control.ClusterState, error) {
	later, err := unappliedSettings(log, state)
	if err != nil {
		return control.ClusterState{}, err
	}
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return control.ClusterState{}, err
	}
	defer view.Close()
	return control.ReadState(view, later...)
}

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
	remains, err := inspectStore(store)
	if err != nil {
		return err
	}
	for _, s := range remains.Shards {
		if s.Missing {
			return fmt.Errorf("%w: shard %d is missing or incomplete", errIncomplete, s.Shard)
		}
	}
	states, err := statesIn(store)
	if err != nil {
		return err
	}
	if !shard.Covers(shard.ClaimsOf(states)) {
		return fmt.Errorf("%w: shards created by splits are missing", errIncomplete)
	}
	goal, err := datadir.BeginRecovery(store, dir, remains.Identity, remains.nextEra())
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
	has := holdings{}
	if raw, err := store.Log(0).Stable(holdingsNote); err != nil || len(raw) > 0 && json.Unmarshal(raw, &has) != nil {
		return errors.Join(err, fmt.Errorf("%w: the list of its replicas", datadir.ErrDamaged))
	}
	for id := range has { // a shard without a state was merged; the node erases its log at startup
		has[id] = holding{How: erasing}
	}
	for _, state := range states {
		has[ShardID(state.ID())] = holding{How: added}
	}
	var notes map[string][]byte
	err = changeControl(ctx, store, goal.Self, func(v *storage.View) (record.Mutation, error) {
		lone, err := control.MakeSoleNode(v, store.Log(0), placement.Server(goal.Self), goal.Cluster, states)
		if err == nil {
			notes, err = lone.Notes, lone.BarPreviousCluster(v, goal.Cluster)
		}
		return lone.Change, err
	})
	if err != nil {
		return fmt.Errorf("cluster: the control group: %w", err)
	}
	faultpoint.Reach(ctx, faultpoint.RecoveryAdopted)
	if notes[holdingsNote], err = json.Marshal(has); err != nil {
		return err
	}
	return goal.End(fs, store, dir, notes, beside...)
}

// forceNewGroups starts a new history for the given shards, or for all if only is nil, and returns the resulting states. It
// makes several passes: an unapplied split creates another shard, and an unapplied merge must wait until the absorbed
// shard's log has been applied.
func forceNewGroups(store *storage.Store, goal datadir.Recovery, only []ShardID) ([]*storage.Shard, error) {
	done := map[storage.ShardID]bool{}
	for {
		states, err := statesIn(store)
		if err != nil {
			return nil, err
		}
		before := len(done)
		var waits error
		for _, state := range states {
			if done[state.ID()] || !store.Has(state.ID()) || only != nil && !slices.Contains(only, ShardID(state.ID())) {
				continue
			}
			if err := forceNewGroup(store, ShardID(state.ID()), goal); errors.Is(err, storage.ErrNoNeighbour) {
				waits = fmt.Errorf("%w: shard %d: %w", errIncomplete, state.ID(), err)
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

// nextEra returns the first era that no shard has used.
func (r SurvivingState) nextEra() (era uint64) {
	for _, s := range r.Shards {
		era = max(era, s.Last>>eraBits+1)
	}
	return era
}

// offlineGroup returns the raft configuration and the state of a stopped node's shard, with self as the only server.
func offlineGroup(store *storage.Store, id ShardID, self datadir.Identity) (consensus.Config, *storage.Shard, error) {
	states, err := statesIn(store)
	at := slices.IndexFunc(states, func(s *storage.Shard) bool { return ShardID(s.ID()) == id })
	if err != nil || at < 0 {
		return consensus.Config{}, nil, cmp.Or(err, errIncomplete)
	}
	return consensus.Config{
		Group: uint32(id), ServerID: self.String(), Address: self.String(), Log: store.Log(uint32(id)), Machine: offline{states[at]},
	}, states[at], nil
}

// forceNewGroup makes a replica the start of its shard's new history. It is idempotent.
func forceNewGroup(store *storage.Store, id ShardID, goal datadir.Recovery) error {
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
	return consensus.ForceNewGroup(group, goal.Era<<eraBits)
}

// changeControl commits a mutation through the log of a control group whose new history has just started.
func changeControl(ctx context.Context, store *storage.Store, self datadir.Identity, rule func(*storage.View) (record.Mutation, error)) (err error) {
	config, state, err := offlineGroup(store, 0, self)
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
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return err
	}
	defer view.Close()
	change, err := rule(view)
	if err != nil {
		return err
	}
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
	return state.Flush()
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
	answers := make([][]any, len(results))
	for i := range results {
		for _, result := range results[i] {
			answers[i] = append(answers[i], result)
		}
	}
	return answers, nil
}

// SnapshotMeta implements consensus.StateMachine.
func (m offline) SnapshotMeta() ([]byte, error) { return shard.SnapshotMeta(m.Shard) }

// Restore implements consensus.StateMachine. It fails, because there is no peer to fetch a snapshot from.
func (m offline) Restore([]byte) error { return consensus.ErrNotRestored }
