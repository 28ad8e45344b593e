package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"vertebra/cluster/base"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// A shard that a merge has absorbed leaves a node in one of two ways. Usually the local replica of the surviving shard
// has applied the merge and owns the records, so only the log is erased. If the node missed the freeze or has no
// replica of the surviving shard, the whole replica is erased to make way for a snapshot.

// eraseAbsorbed erases the absorbed shards that no local replica still needs.
func (rs *replicaSet) eraseAbsorbed(ctx context.Context) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	list, err := rs.holdings()
	if err != nil {
		return err
	}
	ids := slices.Collect(maps.Keys(list))
	for _, id := range rs.host.Store.ShardIDs() { // a late split may have created a shard that is already absorbed
		ids = append(ids, base.ShardID(id))
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if !rs.wasAbsorbed(id) || rs.awaitsMerge(id) {
			continue
		}
		if err := rs.eraseEnded(ctx, id); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", id, err)
		}
	}
	return nil
}

// wasAbsorbed reports whether the routing table shows that a current or former local shard has been absorbed.
func (rs *replicaSet) wasAbsorbed(id base.ShardID) bool {
	if state := rs.host.Store.LookupShard(storage.ShardID(id)); state != nil {
		return rs.table.IsAbsorbed(shard.ClaimOf(id, state.Bounds()))
	}
	s := rs.table.ShardByID(id)
	return rs.table.Claims() != nil && (s == nil || s.IsRetired())
}

// awaitsMerge reports whether a local replica has yet to absorb the shard's frozen state. The merge may depend on this
// node, so such a state must not be erased.
func (rs *replicaSet) awaitsMerge(id base.ShardID) bool {
	state := rs.host.Store.LookupShard(storage.ShardID(id))
	if state == nil || state.Bounds().MergeTarget == 0 {
		return false
	}
	into := rs.replica(uint32(state.Bounds().MergeTarget))
	return into != nil && into.NeedsFrozenState(state)
}

// eraseEnded erases the remains of an absorbed shard. It flushes the merge first. Otherwise a crash would bring the
// frozen state back, and it would be erased with records that the surviving shard has yet to absorb. rs.mu must be held.
func (rs *replicaSet) eraseEnded(ctx context.Context, id base.ShardID) error {
	if err := rs.host.Store.Flush(); err != nil {
		return err
	}
	rs.host.Log.Info("erasing the remains of a merged shard", "shard", id)
	defer faultpoint.Reach(ctx, faultpoint.MergeErased)
	return rs.erase(ctx, id, datadir.Holding{})
}

// settleMerges cleans up after merges at startup and returns the replicas to open. It erases listed replicas that have
// no state and whose slots another local shard owns; these were absorbed after the list was written. It also erases
// shards known to be absorbed, except frozen ones, which eraseAbsorbed handles. rs.mu must be held.
func (rs *replicaSet) settleMerges(list datadir.Holdings) (open []base.ShardID, err error) {
	if _, err := rs.host.Store.OpenAllShards(); err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(list)) {
		state, s := rs.host.Store.LookupShard(storage.ShardID(id)), rs.table.ShardByID(id)
		switch ended := rs.wasAbsorbed(id); {
		case ended && state != nil && state.Bounds().MergeTarget != 0 && list[id].How != datadir.Erasing:
		case ended, state == nil && s != nil && rs.host.Store.CheckSlotsFree(storage.ShardID(id), s.Claim().Low, s.Claim().High) != nil:
			if err := rs.eraseEnded(rs.host.Background.Ctx, id); err != nil {
				return nil, fmt.Errorf("cluster: shard %d: %w", id, err)
			}
		default:
			open = append(open, id)
		}
	}
	return open, nil
}
