package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// ShardRestoreOptions holds the parameters for restoring one data shard into the directory of a stopped node, while the
// rest of the cluster is unchanged. As after RecoverShards, the node becomes the shard's only voter.
type ShardRestoreOptions struct {
	Archive *archive.Archive
	Moment  archive.Moment
	Shard   base.ShardID
	// Dir is the data directory. Keys is nil if it is unencrypted.
	Dir  string
	Keys *sealed.Keyring
	// DryRun performs the checks and changes nothing.
	DryRun bool
	// DiscardNewer allows replacing a replica that has entries after Moment.
	DiscardNewer bool
}

// RestoreShard restores one shard. It rejects a shard that still has its majority, and a point in time before the
// shard's last split or merge. It copies the store first, as Recover does. If it is interrupted, it can be called
// again; a node that starts in between erases the partial shard.
func RestoreShard(ctx context.Context, r ShardRestoreOptions) (err error) {
	store, err := datadir.OpenStopped(r.Dir, r.Keys)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	surviving, err := inspectStore(store)
	if err != nil {
		return err
	}
	chain, cut, err := r.check(ctx, store, surviving)
	if err != nil || r.DryRun {
		return err
	}
	era, err := eraAfter(ctx, r.Archive, r.Moment.Cut)
	if err != nil {
		return err
	}
	era = max(era, surviving.nextEra())
	log, holdings := store.Log(0), datadir.Holdings{}
	note := func(what datadir.HoldingState) error {
		holdings[r.Shard] = datadir.Holding{How: what, Move: holdings[r.Shard].Move}
		raw, err := json.Marshal(holdings)
		return errors.Join(err, log.SetStable(datadir.HoldingsKey, raw))
	}
	raw, err := log.Stable(datadir.HoldingsKey)
	if err = errors.Join(err, json.Unmarshal(raw, &holdings)); err == nil && holdings[r.Shard].How != datadir.Erasing { // otherwise an earlier attempt made the copy
		err = store.Copy(datadir.BeforeRecovery(r.Dir, era))
	}
	if err != nil {
		return err
	}
	if err := note(datadir.Erasing); err != nil {
		return err
	}
	if err := store.DropShard(storage.ShardID(r.Shard)); err != nil {
		return err
	}
	state, err := loadShard(ctx, store, chain, cut)
	if err != nil {
		return err
	}
	if err := startEra(store, state, surviving.Identity, era); err != nil {
		return err
	}
	return note(datadir.Added)
}

// check validates the request, and returns the shard's chain and cut.
func (r ShardRestoreOptions) check(
	ctx context.Context, store *storage.Store, surviving SurvivingState,
) (chain archive.Contents, cut archive.ShardCut, err error) {
	log := store.Log(0)
	if by, err := log.Stable(control.BarredStableKey); err != nil || len(by) > 0 {
		return chain, cut, errors.Join(err, base.ErrRemoved)
	}
	if r.Shard == 0 || surviving.Shards[0].Missing {
		return chain, cut, errors.New("the control group cannot be restored alone, and must be present in the data directory")
	}
	if surviving.Cluster != r.Moment.Backup.Cluster {
		return chain, cut, fmt.Errorf("the backup is from cluster %s, but the directory belongs to another", r.Moment.Backup.Cluster)
	}
	known, err := controlIn(log, store.LookupShard(0))
	if err != nil {
		return chain, cut, err
	}
	now, placed := known.Placement.Shard(placement.ShardID(r.Shard))
	if !placed {
		return chain, cut, fmt.Errorf("the cluster has no shard %d", r.Shard)
	}
	voters, left := 0, []string(nil)
	for _, replica := range known.Placement.ReplicasOf(now.ID) {
		if replica.Role != placement.Voter {
			continue
		}
		voters++
		if of, _ := known.Node(replica.Server.Node); of.Server() == replica.Server && of.State != placement.Removed {
			left = append(left, of.ID)
		}
	}
	if err := lostMajority(r.Shard, left, voters); err != nil {
		return chain, cut, err
	}
	otherSlots := fmt.Errorf("shard %d was split or merged since that moment, or was about to be: take a later one, or restore the whole cluster", r.Shard)
	at := slices.IndexFunc(r.Moment.Cut.Shards, func(s archive.ShardCut) bool { return base.ShardID(s.Shard) == r.Shard })
	if at < 0 {
		return chain, cut, otherSlots
	}
	for _, s := range surviving.Shards {
		if s.isAhead(r.Moment.Cut.Shards[at]) && !r.DiscardNewer {
			return chain, cut, fmt.Errorf("the data directory has newer entries of shard %d than the archive, up to %s: "+
				"keep them with `vertebra recover --shard %[1]d`, or discard them with --exactly", r.Shard, archive.Stamp(s.CompleteTo))
		}
	}
	chains, err := chainsOf(ctx, r.Archive, r.Moment, r.Moment.Cut.Shards[at:at+1])
	if err != nil {
		return chain, cut, err
	}
	if base := chains[0].Manifest; base.Generation != now.Generation || base.MergeTarget != 0 {
		return chain, cut, otherSlots
	}
	return chains[0], r.Moment.Cut.Shards[at], nil
}

// startEra starts an era on a restored state, with the given servers or else with self as the only voter.
func startEra(
	store *storage.Store, state *storage.Shard, self datadir.Identity, era uint64, servers ...raft.Server,
) error {
	id := uint32(state.ID())
	group := consensus.Config{
		Group: id, ServerID: self.String(), Address: self.String(), Log: store.Log(id), Machine: offline{state},
		Bootstrap: servers,
	}
	if err := consensus.BootstrapFromState(group, era<<record.EraBits); err != nil {
		return fmt.Errorf("shard %d: %w", id, err)
	}
	return nil
}
