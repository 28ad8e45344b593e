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
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/folder"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// A cluster that has lost the majority of its nodes for good goes on from one node's data folder. The folder becomes that of a
// new cluster with one node, to which others are added:
//
//  1. keep a copy of the store, which is links, and note what is under way: no node starts on the folder until it is done
//  2. make each shard's replica the beginning of a new history (consensus.Refound)
//  3. have the control group say that this node holds all shards, and that the others were removed
//  4. give the folder a new identity, and take the note away, with one write
//
// After a crash the same steps are taken again, and those that were done change nothing. The node gets a new incarnation, so
// what the lost nodes send to the old one reaches nobody if they should run again, and they end when gossip tells them of the
// new cluster. RecoverShards is for a cluster that has lost the majority of some shards only.

// eraBits: the log indexes of an era, the n-th history of a cluster, begin at n << eraBits. No log gets so long.
const eraBits = 40

// Remains is what a stopped node has of its cluster.
type Remains struct {
	Identity folder.Identity
	Shards   []ShardRemains
	// Others are the cluster's other nodes.
	Others []placement.Node
	// Removed are the ids of its former nodes.
	Removed []string
	// Cluster is the cluster's id in archives, or empty if it has none yet.
	Cluster string
	// Archives are the locations of the schedule and of the last backup.
	Archives []string
}

// ShardRemains is what a stopped node has of one shard.
type ShardRemains struct {
	Shard ShardID
	// Missing: the node has no copy, or had begun to get one and has not all of it.
	Missing bool
	// BeforeSplit: the folder knows of a split or a merge of the shard that its copy lacks.
	BeforeSplit bool
	// Term and Last are of the last entry in the log. Of several copies the one with the later term has more, and of one term
	// the one with the later entry.
	Term, Last uint64
	// CompleteTo is when the newest change was made that the copy has. It lacks nothing that was acknowledged before.
	CompleteTo time.Time
	// Seats is how many voters the shard has, and Voters are the nodes of those that still belong to the cluster.
	Seats  int
	Voters []string
}

// errIncomplete: the folder lacks shards, so the cluster cannot go on from it.
var errIncomplete = errors.New("cluster: the data folder does not have all shards")

// Inspect says what the data folder of a node that does not run has, and changes nothing. Errors as ReadIdentity's.
func Inspect(dir string, keys *sealed.Keyring) (Remains, error) {
	return InspectOn(storage.MachineFS(), dir, keys)
}

// InspectOn is Inspect for a folder of any file system.
func InspectOn(fs storage.FS, dir string, keys *sealed.Keyring) (remains Remains, err error) {
	err = folder.ReadOn(fs, dir, keys, func(store *storage.Store) error {
		remains, err = remainsIn(store)
		return err
	})
	return remains, err
}

func remainsIn(store *storage.Store) (r Remains, err error) {
	log := store.Log(0)
	if r.Identity, err = folder.IdentityIn(log); err != nil {
		return r, err
	}
	shards, err := control.ShardsFormed(log)
	if err != nil {
		return r, err
	}
	if shards == 0 {
		return r, fmt.Errorf("%w: the node has not come to a cluster yet", errIncomplete)
	}
	stored, err := statesIn(store)
	if err != nil {
		return r, err
	}
	unfit, err := lackingMerges(store, stored)
	if err != nil {
		return r, err
	}
	whole := shard.Covers(shard.ClaimsOf(stored))
	states := map[ShardID]*storage.Shard{}
	for id := range ShardID(shards + 1) {
		if !whole { // otherwise one that is not there was absorbed
			states[id] = nil
		}
	}
	for _, s := range stored { // with the shards that splits have made
		states[ShardID(s.ID())] = s
	}
	for _, id := range slices.Sorted(maps.Keys(states)) {
		remains := ShardRemains{Shard: id, Missing: true}
		if state := states[id]; state != nil {
			end, err := consensus.Remains(store.Log(uint32(id)), offline{state})
			if err != nil {
				return r, fmt.Errorf("cluster: shard %d: %w", id, err)
			}
			remains = ShardRemains{Shard: id, Missing: !end.Whole || unfit[id], Term: end.Term, Last: end.Last, CompleteTo: end.At}
			if applied := time.UnixMicro(state.Time()); applied.After(end.At) {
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
	r.Shards = slices.DeleteFunc(r.Shards, func(s ShardRemains) bool {
		_, placed := known.Placement.Shard(placement.ShardID(s.Shard))
		return states[s.Shard] == nil && !placed && known.Placement.Retired > 0
	})
	for _, of := range known.Placement.Shards {
		if _, listed := states[ShardID(of.ID)]; !listed && !whole {
			r.Shards = append(r.Shards, ShardRemains{Shard: ShardID(of.ID), Missing: true})
		}
	}
	slices.SortFunc(r.Shards, func(a, b ShardRemains) int { return int(a.Shard) - int(b.Shard) })
	for i := range r.Shards {
		s := &r.Shards[i]
		if of, _ := known.Placement.Shard(placement.ShardID(s.Shard)); !s.Missing {
			s.BeforeSplit = states[s.Shard].Bounds().Generation < of.Generation
		}
		for _, replica := range known.Placement.ReplicasOf(placement.ShardID(s.Shard)) {
			if replica.Role != placement.Voter {
				continue
			}
			s.Seats++
			if of, _ := known.Node(replica.Server.Node); of.Server() == replica.Server && of.State != placement.Removed {
				s.Voters = append(s.Voters, of.ID)
			}
		}
	}
	return r, err
}

// statesIn opens the states of a stopped node's shards. A state is written to disk only now and then, so a node that was
// killed may have nothing of a young shard but its log, from the first entry on.
func statesIn(store *storage.Store) ([]*storage.Shard, error) {
	states, err := store.Stored()
	if err != nil {
		return nil, err
	}
	formed, err := control.ShardsFormed(store.Log(0))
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
		} else if !errors.Is(err, storage.ErrShardRange) { // it was split, and another part of it is here
			return nil, err
		}
	}
	slices.SortFunc(states, func(a, b *storage.Shard) int { return cmp.Compare(a.ID(), b.ID()) })
	return states, nil
}

// lackingMerges finds the shards whose logs go on behind a merge that the store cannot make: the node has missed the freeze, and
// had not got its copy of the merged shard yet.
func lackingMerges(store *storage.Store, states []*storage.Shard) (map[ShardID]bool, error) {
	frozen, absorbs := map[record.Merge]bool{}, map[record.Merge]ShardID{}
	for _, s := range states {
		frozen[record.Merge{With: uint16(s.ID()), Frozen: s.Bounds().Frozen}] = true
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

// loggedCommands returns the commands of an entry of a log; none for an entry of raft's own.
func loggedCommands(log *storage.Log, index uint64) ([]record.Command, error) {
	logged, _, err := consensus.ReadLogged(log, index)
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

// laterSettings are the writes of the cluster's own records that the control group's log has behind its state. The state may
// still be of the era before the log's.
func laterSettings(log *storage.Log, state *storage.Shard) (later []record.Write, err error) {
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

// controlIn is what a stopped node knows of nodes and placement: the control group's state, and what its log has behind that.
func controlIn(log *storage.Log, state *storage.Shard) (control.Entries, error) {
	later, err := laterSettings(log, state)
	if err != nil {
		return control.Entries{}, err
	}
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return control.Entries{}, err
	}
	defer view.Close()
	return control.Stored(view, later...)
}

// Recover makes the data folder of a node that does not run the beginning of its cluster, whose majority is lost for good. The
// node is then the only one. beside are folders below dir that belong to the identity that the node had: they are put
// aside with the copy that is kept. A folder that lacks a shard is refused, and nothing is changed.
func Recover(ctx context.Context, dir string, keys *sealed.Keyring, beside ...string) error {
	return RecoverOn(ctx, storage.MachineFS(), dir, keys, beside...)
}

// RecoverOn is Recover for a folder of any file system.
func RecoverOn(ctx context.Context, fs storage.FS, dir string, keys *sealed.Keyring, beside ...string) (err error) {
	store, err := folder.OpenStoppedOn(fs, dir, keys)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	remains, err := remainsIn(store)
	if err != nil {
		return err
	}
	for _, s := range remains.Shards {
		if s.Missing {
			return fmt.Errorf("%w: shard %d is not there, or not whole", errIncomplete, s.Shard)
		}
	}
	states, err := statesIn(store)
	if err != nil {
		return err
	}
	if !shard.Covers(shard.ClaimsOf(states)) {
		return fmt.Errorf("%w: splits gave slots to shards that are not there", errIncomplete)
	}
	goal, err := folder.BeginRecovery(store, dir, remains.Identity, remains.nextEra())
	if err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.RecoveryBegun)
	if states, err = refoundAll(store, goal, nil); err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.RecoveryRefounded)
	if err := thaw(states); err != nil {
		return err
	}
	has := holdings{}
	if raw, err := store.Log(0).Stable(holdingsNote); err != nil || len(raw) > 0 && json.Unmarshal(raw, &has) != nil {
		return errors.Join(err, fmt.Errorf("%w: the note of its replicas", folder.ErrDamaged))
	}
	for id := range has { // what has no state was absorbed, and the node erases the rest of it when it starts
		has[id] = holding{How: erasing}
	}
	for _, state := range states {
		has[ShardID(state.ID())] = holding{How: added}
	}
	var notes map[string][]byte
	err = changeControl(ctx, store, goal.Self, func(v *storage.View) (record.Mutation, error) {
		lone, err := control.Alone(v, store.Log(0), placement.Server(goal.Self), goal.Cluster, states)
		if err == nil {
			notes, err = lone.Notes, lone.Succeed(v, goal.Cluster)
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

// refoundAll refounds some shards of a store, nil being all, and returns those that the store has then. A split at the end of a log
// makes one more, and a merge there ends one, whose own log has to be applied first.
func refoundAll(store *storage.Store, goal folder.Recovery, only []ShardID) ([]*storage.Shard, error) {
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
			if err := refound(store, ShardID(state.ID()), goal); errors.Is(err, storage.ErrNoNeighbour) {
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

// thaw gives up the merges that were not made in the states from which a cluster goes on. The two shards of one need not be
// neighbours here: a folder's copies are each as far as its logs.
func thaw(states []*storage.Shard) error {
	for _, state := range states {
		if err := state.Thaw(); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", state.ID(), err)
		}
	}
	return nil
}

// nextEra is the first era that no shard has begun.
func (r Remains) nextEra() (era uint64) {
	for _, s := range r.Shards {
		era = max(era, s.Last>>eraBits+1)
	}
	return era
}

// offlineGroup is the group of a shard whose node does not run, with this server alone.
func offlineGroup(store *storage.Store, id ShardID, self folder.Identity) (consensus.Config, *storage.Shard, error) {
	states, err := statesIn(store)
	at := slices.IndexFunc(states, func(s *storage.Shard) bool { return ShardID(s.ID()) == id })
	if err != nil || at < 0 {
		return consensus.Config{}, nil, cmp.Or(err, errIncomplete)
	}
	return consensus.Config{
		Group: uint32(id), ServerID: self.String(), Address: self.String(), Log: store.Log(uint32(id)), Machine: offline{states[at]},
	}, states[at], nil
}

// refound makes a replica the beginning of its shard's new history, unless it is that already.
func refound(store *storage.Store, id ShardID, goal folder.Recovery) error {
	group, state, err := offlineGroup(store, id, goal.Self)
	if err != nil {
		return err
	}
	born, err := state.FirstServers()
	_, last, failed := group.Log.Bounds()
	if err = errors.Join(err, failed); err == nil && born != nil && last == 0 { // a split made it, and it was never opened
		err = shard.SeedLog(store, state)
	}
	if err != nil {
		return err
	}
	return consensus.Refound(group, goal.Era<<eraBits)
}

// changeControl makes a change through the log of a control group that has just begun anew.
func changeControl(ctx context.Context, store *storage.Store, self folder.Identity, rule func(*storage.View) (record.Mutation, error)) (err error) {
	config, state, err := offlineGroup(store, 0, self)
	if err != nil {
		return err
	}
	group, err := consensus.Open(config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, group.Close(context.WithoutCancel(ctx))) }()
	if err := group.AwaitLeadership(ctx); err != nil {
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
	if err := state.Accepts(&change); err != nil {
		return err // applied it would end the shard for good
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

// offline is the state of a shard whose node does not run, as consensus sees it. The search index gets what is applied when
// the node starts, from the store's queue.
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

// Restore implements consensus.StateMachine: there is no node to get a state from.
func (m offline) Restore([]byte) error { return consensus.ErrNotRestored }
