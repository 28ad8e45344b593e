package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// RecoverShards recovers some shards from the data directory of a stopped node, and leaves the rest of the cluster
// unchanged. The node becomes their only voter, the planner adds new ones, and other nodes erase their old replicas.
//
// A shard is rejected unless a majority of its voters has been removed from the cluster, so that they exit if they come
// back. lost names nodes to remove. It is allowed only when the control group is recovered, since a working control
// group can remove them itself.
//
// Each shard changes atomically, and the store is copied first, as in Recover. The call can be repeated after a crash.
func RecoverShards(
	ctx context.Context, dir string, keys *sealed.Keyring, ids []base.ShardID, lost []string,
) (err error) {
	store, err := datadir.OpenStopped(dir, keys)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	surviving, err := inspectStore(store)
	if err != nil {
		return err
	}
	if err := surviving.MayRecover(ids, lost); err != nil {
		return err
	}
	log := store.Log(0)
	if by, err := log.Stable(control.BarredStableKey); err != nil || len(by) > 0 {
		return errors.Join(err, base.ErrRemoved)
	}
	holdings := datadir.Holdings{}
	raw, err := log.Stable(datadir.HoldingsKey)
	if err == nil {
		err = json.Unmarshal(raw, &holdings)
	}
	if err != nil {
		return err
	}
	goal := datadir.Recovery{Self: surviving.Identity, Era: surviving.nextEra()}
	if err := store.Copy(datadir.BeforeRecovery(dir, goal.Era)); err != nil {
		return err
	}
	if _, err := forceNewGroups(store, goal, append([]base.ShardID{}, ids...)); err != nil {
		return err
	}
	for _, id := range ids {
		holdings[id] = datadir.Holding{How: datadir.Added, Move: holdings[id].Move}
	}
	if slices.Contains(ids, 0) {
		err := changeControl(ctx, store, goal.Self, func(v *storage.View) (record.Mutation, error) { return control.RemoveLostNodes(v, lost) })
		if err != nil {
			return fmt.Errorf("cluster: the control group: %w", err)
		}
	}
	if raw, err = json.Marshal(holdings); err != nil {
		return err
	}
	return log.SetStable(datadir.HoldingsKey, raw)
}

// MayRecover returns the error with which RecoverShards would reject its arguments, or nil.
func (r SurvivingState) MayRecover(ids []base.ShardID, lost []string) error {
	if len(lost) > 0 && !slices.Contains(ids, 0) {
		return errors.New("--lost needs --shard control: while the control group works, use `vertebra cluster remove --lost`")
	}
	for _, id := range lost {
		if !slices.ContainsFunc(r.Others, func(of placement.Node) bool { return of.ID == id }) && !slices.Contains(r.Removed, id) {
			return fmt.Errorf("%q is not one of the cluster's other nodes", id)
		}
	}
	for _, id := range ids {
		at := slices.IndexFunc(r.Shards, func(s SurvivingShard) bool { return s.Shard == id })
		if at < 0 {
			return fmt.Errorf("the cluster has no shard %d", id)
		}
		s := r.Shards[at]
		if s.Missing {
			return fmt.Errorf("%w: shard %d is missing or incomplete", ErrIncomplete, id)
		}
		if s.BeforeSplit {
			return fmt.Errorf("this copy of shard %d is from before a split or a merge, and its slots have changed since: use another node's replica", id)
		}
		left := slices.DeleteFunc(slices.Clone(s.Voters), func(node string) bool { return slices.Contains(lost, node) })
		if err := lostMajority(id, left, s.VoterCount); err != nil {
			return err
		}
	}
	return nil
}

// lostMajority returns an error if a shard's remaining voters still form a majority.
func lostMajority(id base.ShardID, left []string, voters int) error {
	if 2*len(left) <= voters {
		return nil
	}
	return fmt.Errorf("shard %d has not lost its majority: %d of its %d voters still belong to the cluster (%s). Start them, or remove them first",
		id, len(left), voters, strings.Join(left, ", "))
}
