package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"vertebra/cluster/shard"
	"vertebra/storage"
)

// A shard that was absorbed leaves a node in one of two ways. Nearly always the neighbour's replica here has applied the merge, and
// has the records: then only the log is erased. Otherwise the
// node has missed the freeze, or has no replica of the neighbour: then the whole replica is erased, which makes way for a copy.

// eraseAbsorbed erases the shards that have ended, as far as nothing here needs them.
func (h *holder) eraseAbsorbed(ctx context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	has, err := h.holdings()
	if err != nil {
		return err
	}
	ids := slices.Collect(maps.Keys(has))
	for _, id := range h.Store.OpenedIDs() { // a split may have made one here that had ended by then
		ids = append(ids, ShardID(id))
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if !h.hasEnded(id) || h.isAwaited(id) {
			continue
		}
		if err := h.eraseEnded(ctx, id); err != nil {
			return fmt.Errorf("cluster: shard %d: %w", id, err)
		}
	}
	return nil
}

// hasEnded reports whether the routes show that a shard was absorbed which this node has, or has had.
func (h *holder) hasEnded(id ShardID) bool {
	if state := h.Store.Opened(storage.ShardID(id)); state != nil {
		return h.IsAbsorbed(shard.ClaimOf(id, state.Bounds()))
	}
	s := h.Numbered(id)
	return h.Claims() != nil && (s == nil || s.IsRetired())
}

// isAwaited reports whether a frozen state is still to be absorbed by the replica beside it. The merge may count on this node for
// that, so nothing erases the state.
func (h *holder) isAwaited(id ShardID) bool {
	state := h.Store.Opened(storage.ShardID(id))
	if state == nil || state.Bounds().Into == 0 {
		return false
	}
	into := h.replica(uint32(state.Bounds().Into))
	return into != nil && shard.Merger{Replica: into}.Awaits(state)
}

// eraseEnded erases what is left of a shard that was absorbed. The merge is made durable first: after a crash the frozen state
// would be back, and be erased with the records that the neighbour is yet to absorb. The caller has h.mu.
func (h *holder) eraseEnded(ctx context.Context, id ShardID) error {
	if err := h.Store.Flush(); err != nil {
		return err
	}
	h.Log.Info("erasing what is left of a shard that was absorbed", "shard", id)
	return h.erase(ctx, id, holding{})
}

// settleMerges is for a node that starts. It erases the noted replicas that have no state, and whose slots another state here
// has: they were absorbed after the note was written. It erases those that have ended too, but for frozen ones, which it leaves to
// eraseAbsorbed. It returns the replicas that are to be opened. The caller has h.mu.
func (h *holder) settleMerges(has holdings) (open []ShardID, err error) {
	if _, err := h.Store.Stored(); err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(has)) {
		state, s := h.Store.Opened(storage.ShardID(id)), h.Numbered(id)
		switch ended := h.hasEnded(id); {
		case ended && state != nil && state.Bounds().Into != 0 && has[id].How != erasing:
		case ended, state == nil && s != nil && h.Store.Unclaimed(storage.ShardID(id), s.Claim().Low, s.Claim().High) != nil:
			if err := h.eraseEnded(h.Ctx, id); err != nil {
				return nil, fmt.Errorf("cluster: shard %d: %w", id, err)
			}
		default:
			open = append(open, id)
		}
	}
	return open, nil
}
