package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// A shard that a merge has absorbed leaves a node in one of two ways. Usually the local replica of the surviving shard
// has applied the merge and owns the records, so only the log is erased. If the node missed the freeze or has no
// replica of the surviving shard, the whole replica is erased to make way for a snapshot.

// eraseAbsorbed erases the absorbed shards that no local replica still needs.
func (h *holder) eraseAbsorbed(ctx context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	has, err := h.holdings()
	if err != nil {
		return err
	}
	ids := slices.Collect(maps.Keys(has))
	for _, id := range h.control.Host.Store.ShardIDs() { // a late split may have created a shard that is already absorbed
		ids = append(ids, ShardID(id))
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if !h.wasAbsorbed(id) || h.awaitsMerge(id) {
			continue
		}
		if err := h.eraseEnded(ctx, id); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", id, err)
		}
	}
	return nil
}

// wasAbsorbed reports whether the routing table shows that a current or former local shard has been absorbed.
func (h *holder) wasAbsorbed(id ShardID) bool {
	if state := h.control.Host.Store.LookupShard(storage.ShardID(id)); state != nil {
		return h.control.Table.IsAbsorbed(shard.ClaimOf(id, state.Bounds()))
	}
	s := h.control.Table.ShardByID(id)
	return h.control.Table.Claims() != nil && (s == nil || s.IsRetired())
}

// awaitsMerge reports whether a local replica has yet to absorb the shard's frozen state. The merge may depend on this
// node, so such a state must not be erased.
func (h *holder) awaitsMerge(id ShardID) bool {
	state := h.control.Host.Store.LookupShard(storage.ShardID(id))
	if state == nil || state.Bounds().MergeTarget == 0 {
		return false
	}
	into := h.replica(uint32(state.Bounds().MergeTarget))
	return into != nil && shard.Merger{Replica: into}.Awaits(state)
}

// eraseEnded erases the remains of an absorbed shard. It flushes the merge first. Otherwise a crash would bring the
// frozen state back, and it would be erased with records that the surviving shard has yet to absorb. h.mu must be held.
func (h *holder) eraseEnded(ctx context.Context, id ShardID) error {
	if err := h.control.Host.Store.Flush(); err != nil {
		return err
	}
	h.control.Host.Log.Info("erasing the remains of a merged shard", "shard", id)
	defer faultpoint.Reach(ctx, faultpoint.MergeErased)
	return h.erase(ctx, id, datadir.Holding{})
}

// settleMerges cleans up after merges at startup and returns the replicas to open. It erases listed replicas that have
// no state and whose slots another local shard owns; these were absorbed after the list was written. It also erases
// shards known to be absorbed, except frozen ones, which eraseAbsorbed handles. h.mu must be held.
func (h *holder) settleMerges(has datadir.Holdings) (open []ShardID, err error) {
	if _, err := h.control.Host.Store.OpenAllShards(); err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(has)) {
		state, s := h.control.Host.Store.LookupShard(storage.ShardID(id)), h.control.Table.ShardByID(id)
		switch ended := h.wasAbsorbed(id); {
		case ended && state != nil && state.Bounds().MergeTarget != 0 && has[id].How != datadir.Erasing:
		case ended, state == nil && s != nil && h.control.Host.Store.CheckSlotsFree(storage.ShardID(id), s.Claim().Low, s.Claim().High) != nil:
			if err := h.eraseEnded(h.control.Host.Background.Ctx, id); err != nil {
				return nil, fmt.Errorf("cluster: shard %d: %w", id, err)
			}
		default:
			open = append(open, id)
		}
	}
	return open, nil
}
