package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/cluster/control"
	"vertebra/cluster/folder"
	"vertebra/cluster/placement"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// RecoverShards has some shards go on from the data folder of a node that does not run, while the rest of the cluster stays as it
// is. The node is then their only voter, and the planner gives them others. What other nodes still have of them is erased.
//
// A shard is refused unless its majority was removed from the cluster, so that those voters end when they come back. lost are
// nodes to remove: they can be named only with the control group, which until then cannot remove any.
//
// Each shard changes with one write, and a copy of the store is kept as by Recover. After a crash it is called again.
func RecoverShards(ctx context.Context, dir string, keys *sealed.Keyring, ids []ShardID, lost []string) (err error) {
	store, err := folder.OpenStopped(dir, keys)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	remains, err := remainsIn(store)
	if err != nil {
		return err
	}
	if err := remains.MayRecover(ids, lost); err != nil {
		return err
	}
	log := store.Log(0)
	if by, err := log.Stable(control.BarredNote); err != nil || len(by) > 0 {
		return errors.Join(err, ErrRemoved)
	}
	has := holdings{}
	raw, err := log.Stable(holdingsNote)
	if err == nil {
		err = json.Unmarshal(raw, &has)
	}
	if err != nil {
		return err
	}
	goal := folder.Recovery{Self: remains.Identity, Era: remains.nextEra()}
	if err := store.Copy(folder.BeforeRecovery(dir, goal.Era)); err != nil {
		return err
	}
	if _, err := refoundAll(store, goal, append([]ShardID{}, ids...)); err != nil {
		return err
	}
	for _, id := range ids {
		has[id] = holding{How: added, Move: has[id].Move}
	}
	if slices.Contains(ids, 0) {
		err := changeControl(ctx, store, goal.Self, func(v *storage.View) (record.Mutation, error) { return control.Without(v, lost) })
		if err != nil {
			return fmt.Errorf("cluster: the control group: %w", err)
		}
	}
	if raw, err = json.Marshal(has); err != nil {
		return err
	}
	return log.SetStable(holdingsNote, raw)
}

// MayRecover returns why RecoverShards would refuse.
func (r Remains) MayRecover(ids []ShardID, lost []string) error {
	if len(lost) > 0 && !slices.Contains(ids, 0) {
		return errors.New("lost nodes are named with the control group only: while it works, `vertebra cluster remove --lost` removes them")
	}
	for _, id := range lost {
		if !slices.ContainsFunc(r.Others, func(of placement.Node) bool { return of.ID == id }) && !slices.Contains(r.Removed, id) {
			return fmt.Errorf("%q is none of the cluster's other nodes", id)
		}
	}
	for _, id := range ids {
		at := slices.IndexFunc(r.Shards, func(s ShardRemains) bool { return s.Shard == id })
		if at < 0 {
			return fmt.Errorf("the cluster has no shard %d", id)
		}
		s := r.Shards[at]
		if s.Missing {
			return fmt.Errorf("%w: shard %d is not there, or not whole", errIncomplete, id)
		}
		if s.BeforeSplit {
			return fmt.Errorf("this copy of shard %d is from before a split or a merge, and has other slots than the shard has now: take another node's", id)
		}
		left := slices.DeleteFunc(slices.Clone(s.Voters), func(node string) bool { return slices.Contains(lost, node) })
		if err := lostMajority(id, left, s.Seats); err != nil {
			return err
		}
	}
	return nil
}

// lostMajority returns nil where the voters that are left of a shard cannot go on with its history.
func lostMajority(id ShardID, left []string, seats int) error {
	if 2*len(left) <= seats {
		return nil
	}
	return fmt.Errorf("shard %d has not lost its majority: %d of its %d voters still belong to the cluster (%s). Start them, or give them up first",
		id, len(left), seats, strings.Join(left, ", "))
}
