package recovery

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/storage"
	"vertebra/storage/record"
)

// With RestoreOptions.Nodes, every node of the new cluster restores its own share of the shards:
//
//  1. Load the control group, and place the shards on the nodes. Every node computes the same placement.
//  2. Load the node's other shards.
//  3. Amend each of them: reapply later protections, and drop the tokens and the schedule from the control group.
//  4. Store a [control.RestoreShare]. The node may now start, and agrees with the others to form the cluster.
//  5. [FinishRestore] writes the members into the control group, and starts each shard's log with all of its servers.
//
// The replicas of a shard never exchange a snapshot, so they must come out identical. The amendments therefore depend
// only on the archive, and carry the time of its newest point that is used. A shard whose amendments were interrupted
// is loaded again, because repeating some of them could give other versions. The nodes compare checksums of their
// amendments before they form the cluster.

// amendedKey names the stable value of a shard's log that has the checksum of its amendments, once they are complete.
const amendedKey = "restore/amended"

// Until returns the time of the newest point or recorded protection that the restore reads.
func (r RestoreOptions) Until() time.Time {
	until := r.Moment.Cut.Time
	if r.Later != nil {
		for _, source := range r.Later.Sources {
			if source.Moment.Cut.Time.After(until) {
				until = source.Moment.Cut.Time
			}
		}
		for _, recorded := range r.Later.Recorded {
			for _, p := range recorded {
				// Operators pass the result to other nodes in whole milliseconds, so it is rounded up.
				if at := p.Time.Add(time.Millisecond - 1).Truncate(time.Millisecond); at.After(until) {
					until = at
				}
			}
		}
	}
	return until
}

// terms describes the input on which the nodes must agree.
func (r RestoreOptions) terms() control.RestoreTerms {
	var nodes, sources []string
	for _, n := range r.Nodes {
		nodes = append(nodes, n.ID+"="+n.DataCentre)
	}
	slices.Sort(nodes)
	later := "no later protections"
	if r.Later != nil {
		for _, source := range r.Later.Sources {
			sources = append(sources, describe(source.Moment))
		}
		if len(r.Later.Recorded) > 0 {
			recorded, _ := json.Marshal(r.Later.Recorded) // they were decoded from JSON
			digest := sha256.Sum256(recorded)
			sources = append(sources, fmt.Sprintf("the archive's record (%.6x)", digest[:]))
		}
	}
	if len(sources) > 0 {
		later = "the protections of " + strings.Join(sources, " and ")
	}
	records := sha256.New()
	for _, key := range r.setKeys() {
		fmt.Fprintf(records, "%q %d %q %q\n", key.Subject, key.Table, key.Rest, r.Set[key])
	}
	return control.RestoreTerms{
		Moment: describe(r.Moment), Later: later, Nodes: strings.Join(nodes, ","),
		Records: hex.EncodeToString(records.Sum(nil)[:8]),
	}
}

// describe identifies a point in time. The digest tells apart copies of one cluster that wrote to different archives.
func describe(m archive.Moment) string {
	digest := sha256.New()
	for _, s := range m.Cut.Shards {
		fmt.Fprintln(digest, s.Shard, s.Chain, s.Index, s.Term)
	}
	return fmt.Sprintf("cluster %s at %s (%.6x)", m.Backup.Cluster, archive.Stamp(m.Cut.Time), digest.Sum(nil))
}

// plan places the shards, and returns the positions in the cut of those that this node holds. v is a view of the
// control group.
func (r RestoreOptions) plan(v *storage.View, chains []archive.Contents) (control.RestoreShare, []int, error) {
	bounds := map[base.ShardID]*storage.Bounds{}
	for i := range chains { // a split or a merge starts a new chain, so the base has the slots of the cut
		bounds[base.ShardID(r.Moment.Cut.Shards[i].Shard)] = &chains[i].Manifest.Bounds
	}
	share, err := control.PlanRestore(v, r.Nodes, bounds)
	if err != nil {
		return share, nil, err
	}
	ids, err := share.ShardsOf(r.NodeID)
	if err == nil && len(ids) == 0 {
		err = fmt.Errorf("%s is not among the nodes", r.NodeID)
	}
	var own []int
	for i, s := range r.Moment.Cut.Shards {
		if slices.Contains(ids, base.ShardID(s.Shard)) {
			own = append(own, i)
		}
	}
	return share, own, err
}

// Share describes the part of a backup that one node restores.
type Share struct {
	// Shards is the number of the node's shards, including the control group, and Bytes bounds their size in the archive.
	Shards int
	Bytes  int64
	// Replicas is the number of voters that the cluster wants for each shard.
	Replicas int
}

func shareOf(planned control.RestoreShare, chains []archive.Contents, own []int) Share {
	share := Share{Shards: len(own), Replicas: planned.Settings.Replicas()}
	for _, i := range own {
		share.Bytes += chains[i].BaseBytes + chains[i].LogBytes
	}
	return share
}

// PlanShare returns the share that Restore would load. It writes nothing, and loads the control group into memory.
func PlanShare(ctx context.Context, r RestoreOptions) (share Share, err error) {
	chains, err := chainsOf(ctx, r.Archive, r.Moment, r.Moment.Cut.Shards)
	if err != nil {
		return share, err
	}
	err = readInMemory(ctx, chains[0], r.Moment.Cut.Shards[0], func(v *storage.View) error {
		planned, own, err := r.plan(v, chains)
		share = shareOf(planned, chains, own)
		return err
	})
	return share, err
}

// restoreShare performs steps 1 to 4.
func (r RestoreOptions) restoreShare(
	ctx context.Context, store *storage.Store, chains []archive.Contents, goal datadir.Restore,
) error {
	cuts := r.Moment.Cut.Shards
	load := func(ctx context.Context, i int) (*storage.Shard, error) {
		return loadUnlessAmended(ctx, store, chains[i], cuts[i])
	}
	controlGroup, err := load(ctx, 0)
	if err != nil {
		return err
	}
	view, err := controlGroup.View(controlGroup.AppliedIndex())
	if err != nil {
		return err
	}
	share, own, err := r.plan(view, chains)
	view.Close()
	if err != nil {
		return err
	}
	if r.OnPlanned != nil {
		r.OnPlanned(shareOf(share, chains, own))
	}
	states, err := r.loadAll(ctx, own[1:], load)
	if err != nil {
		return err
	}
	states[0] = controlGroup
	faultpoint.Reach(ctx, faultpoint.RestoreLoaded)

	share.Sums = map[base.ShardID]string{}
	for _, i := range own {
		if share.Sums[base.ShardID(cuts[i].Shard)], err = r.amend(ctx, store, states[i], i, share.Placement); err != nil {
			return err
		}
	}
	share.Terms, share.Era = r.terms(), goal.Era
	share.Parent, share.Version = parentOf(r.Moment), r.Moment.Cut.Version
	share.ControlIndex = max(controlGroup.AppliedIndex(), cuts[0].Index)
	note, err := json.Marshal(share)
	if err != nil {
		return err
	}
	return goal.EndLoading(store, map[string][]byte{control.RestoreShareKey: note})
}

// loadUnlessAmended is like loadShard, but leaves a shard alone whose amendments are complete, and starts again with one
// that has only some of them.
func loadUnlessAmended(
	ctx context.Context, store *storage.Store, chain archive.Contents, to archive.ShardCut,
) (*storage.Shard, error) {
	state, err := store.Shard(storage.ShardID(to.Shard), to.Low, to.High)
	if err != nil {
		return nil, err
	}
	sum, err := store.Log(uint32(to.Shard)).Stable(amendedKey)
	if err != nil || len(sum) > 0 {
		return state, err
	}
	if state.AppliedIndex() > to.Index {
		if err := store.DropShard(state.ID()); err != nil {
			return nil, err
		}
	}
	return loadShard(ctx, store, chain, to)
}

// amend performs step 3 for the shard at a position in the cut, unless an earlier attempt has. It returns a checksum of
// the amendments and of the placement.
func (r RestoreOptions) amend(
	ctx context.Context, store *storage.Store, state *storage.Shard, at int, placement []byte,
) (string, error) {
	log := store.Log(uint32(state.ID()))
	if sum, err := log.Stable(amendedKey); err != nil || len(sum) > 0 {
		return string(sum), err
	}
	r.amender = amender{time: r.Until(), sum: sha256.New()}
	r.amender.sum.Write(placement)
	only := make([]*storage.Shard, len(r.Moment.Cut.Shards))
	only[at] = state
	if err := state.Thaw(); err != nil {
		return "", err
	}
	if err := r.compareLater(ctx, only); err != nil {
		return "", err
	}
	if at == 0 {
		if err := r.resetControl(state); err != nil {
			return "", fmt.Errorf("the control group: %w", err)
		}
	}
	if err := state.Flush(); err != nil {
		return "", err
	}
	faultpoint.Reach(ctx, faultpoint.RestoreAdopted)
	sum := hex.EncodeToString(r.amender.sum.Sum(nil)[:8])
	return sum, log.SetStable(amendedKey, []byte(sum))
}

// FinishRestore performs step 5 on the open store of a starting node, once share has its Founding. A nil fs means the
// operating system's. It can be repeated after a crash.
func FinishRestore(
	ctx context.Context, fs storage.FS, store *storage.Store, dir string, self datadir.Identity,
	share *control.RestoreShare,
) error {
	if _, err := store.OpenAllShards(); err != nil {
		return err
	}
	own := slices.Sorted(maps.Keys(share.Sums))
	for _, id := range own {
		if store.LookupShard(storage.ShardID(id)) == nil {
			return fmt.Errorf("%w: the restored shard %d is missing: empty the data directory", base.ErrDamaged, id)
		}
	}
	var changes control.FoundingChanges
	controlGroup, founding := store.LookupShard(0), amender{time: share.Founding.Time}
	_, err := founding.apply(controlGroup, share.ControlIndex, func(v *storage.View) (_ record.Mutation, err error) {
		changes, err = share.Found(v)
		if controlGroup.AppliedIndex() > share.ControlIndex { // an earlier attempt has applied it
			return record.Mutation{}, err
		}
		return changes.Change, err
	})
	if err != nil {
		return fmt.Errorf("cluster: the restored control group: %w", err)
	}
	holdings := datadir.Holdings{}
	for _, id := range own {
		state := store.LookupShard(storage.ShardID(id))
		if err := startEra(store, state, self, share.Founding.Era, changes.Servers[id]...); err != nil {
			return err
		}
		faultpoint.Reach(ctx, faultpoint.RestoreShardFounded)
		holdings[id] = datadir.Holding{How: datadir.Added}
	}
	changes.Notes[datadir.HoldingsKey], err = json.Marshal(holdings)
	if err != nil {
		return err
	}
	return datadir.Restore{}.End(fs, store, dir, changes.Notes)
}
