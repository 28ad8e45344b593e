package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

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
	// Version is the cluster version that the directory knows, or 0 if it lacks the control group.
	Version int `json:"-"`
	// Archives are the locations of the schedule and of the last backup.
	Archives []string
	// ErasureArchives lists all archives in which the cluster records its erasures.
	ErasureArchives []string
	// ReadOnlyCentre is the node's data centre if that is read-only, which it ceases to be in a recovery.
	ReadOnlyCentre string
}

// SurvivingShard describes a stopped node's replica of one shard.
type SurvivingShard struct {
	Shard base.ShardID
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
	// low and high delimit the replica's slots.
	low, high record.Slot
}

// nextEra returns the first era after a loss that no shard has used.
func (r SurvivingState) nextEra() uint64 {
	era := uint64(record.FirstEraAfterLoss)
	for _, s := range r.Shards {
		era = max(era, s.Last>>record.EraBits+1)
	}
	return era
}

// Inspect describes the data directory of a stopped node without changing it. It returns the errors of
// [datadir.ReadIdentity].
func Inspect(dir string, keys *sealed.Keyring) (SurvivingState, error) {
	return InspectOn(storage.OSFS(), dir, keys)
}

// InspectOn is like Inspect on the given file system.
func InspectOn(fs storage.FS, dir string, keys *sealed.Keyring) (surviving SurvivingState, err error) {
	err = datadir.ReadOn(fs, dir, keys, func(store *storage.Store) error {
		surviving, err = inspectStore(store)
		return err
	})
	return surviving, err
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
		return r, fmt.Errorf("%w: the node has not joined a cluster yet", ErrIncomplete)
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
	states := map[base.ShardID]*storage.Shard{}
	for id := range base.ShardID(shards + 1) {
		if !whole { // if all slots are covered, an absent shard was merged
			states[id] = nil
		}
	}
	for _, s := range stored { // includes shards created by splits
		states[base.ShardID(s.ID())] = s
	}
	for _, id := range slices.Sorted(maps.Keys(states)) {
		surviving := SurvivingShard{Shard: id, Missing: true}
		if state := states[id]; state != nil {
			end, err := consensus.InspectReplica(store.Log(uint32(id)), offline{state})
			if err != nil {
				return r, fmt.Errorf("cluster: shard %d: %w", id, err)
			}
			surviving = SurvivingShard{Shard: id, Missing: !end.Complete || unfit[id], Term: end.Term, Last: end.Last, CompleteTo: end.CommittedAt}
			surviving.low, surviving.high = state.Bounds().Low, state.Bounds().High
			if applied := time.UnixMicro(state.Time()); applied.After(end.CommittedAt) {
				surviving.CompleteTo = applied
			}
		}
		r.Shards = append(r.Shards, surviving)
	}
	if r.Shards[0].Missing {
		return r, nil
	}
	if err := r.readArchives(log, states[0]); err != nil {
		return r, err
	}
	known, err := controlIn(log, states[0])
	r.Version = known.Version
	for _, of := range known.Nodes {
		if of.State == placement.Removed {
			r.Removed = append(r.Removed, of.ID)
		} else if of.ID != r.Identity.Node {
			r.Others = append(r.Others, of)
		} else if slices.Contains(known.Settings.ReadingCentres, of.DataCentre) {
			r.ReadOnlyCentre = of.DataCentre
		}
	}
	r.Shards = slices.DeleteFunc(r.Shards, func(s SurvivingShard) bool {
		_, placed := known.Placement.Shard(placement.ShardID(s.Shard))
		return states[s.Shard] == nil && !placed && known.Placement.Retired > 0
	})
	for _, of := range known.Placement.Shards {
		if _, listed := states[base.ShardID(of.ID)]; !listed && !whole {
			r.Shards = append(r.Shards, SurvivingShard{Shard: base.ShardID(of.ID), Missing: true})
		}
	}
	slices.SortFunc(r.Shards, func(a, b SurvivingShard) int { return int(a.Shard) - int(b.Shard) })
	for i := range r.Shards {
		s := &r.Shards[i]
		if !s.Missing {
			of, _ := known.Placement.Shard(placement.ShardID(s.Shard))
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
		slots := shard.SlotsOf(base.ShardID(id), formed)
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

// unappliableMerges returns the shards whose logs contain a merge that this store cannot apply, because the node missed
// the freeze and had not yet received a snapshot of the merged shard.
func unappliableMerges(store *storage.Store, states []*storage.Shard) (map[base.ShardID]bool, error) {
	frozen, absorbs := map[record.Merge]bool{}, map[record.Merge]base.ShardID{}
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
					absorbs[record.Merge{With: c.Merge.With, Frozen: c.Merge.Frozen}] = base.ShardID(s.ID())
				}
			}
		}
		if err != nil {
			return nil, fmt.Errorf("cluster: shard %d: %w", s.ID(), err)
		}
	}
	lacking := map[base.ShardID]bool{}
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

// unappliedWrites returns the unapplied writes to a table in the control group's log. The state may still belong to the
// era before the log's.
func unappliedWrites(log *storage.Log, state *storage.Shard, table record.Table) (later []record.Write, err error) {
	isOther := func(w record.Write) bool { return w.Key.Table != table }
	first, last, err := log.Bounds()
	for index := max(first, state.AppliedIndex()+1); index <= last && err == nil; index++ {
		var commands []record.Command
		commands, err = loggedCommands(log, index)
		for _, command := range commands {
			later = append(later, slices.DeleteFunc(command.Mutation.Writes, isOther)...)
		}
	}
	return later, err
}

// controlIn returns the nodes and the placement known to a stopped node, including unapplied log entries.
func controlIn(log *storage.Log, state *storage.Shard) (control.ClusterState, error) {
	later, err := unappliedWrites(log, state, record.Settings)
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
