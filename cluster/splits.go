package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// A node comes to hold a shard that a split has made in one of two ways. Nearly always its replica of the old shard has applied
// the split, and the new one's state is in the store. Otherwise that replica got a copy from behind the split, or left the node:
// then the node opens an empty replica, which has voted for nobody, and the shard's leader fills it.

// holdLoop opens the shards that splits give to this node and erases those that merges end, until the node closes.
func (h *holder) holdLoop(ctx context.Context, split, placed <-chan struct{}) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		if h.Claims() != nil {
			if err := h.eraseAbsorbed(ctx); err != nil && ctx.Err() == nil {
				h.Log.Warn("a shard that was absorbed is not erased yet", "error", err)
			}
			if err := h.holdNewShards(ctx); err != nil && ctx.Err() == nil {
				h.Log.Warn("a shard that a split has made is not opened yet", "error", err)
			}
			again = h.Clock.Base.After(tidyEvery)
		}
		select {
		case <-split:
		case <-placed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// holdNewShards opens what is to be opened.
func (h *holder) holdNewShards(ctx context.Context) error {
	lacking, err := h.openNewShards(ctx, false)
	if err != nil || !lacking {
		return err
	}
	// As for erasing, only the placement of now will do: an older one may name a replica that the node has given up.
	proving, cancel := context.WithTimeout(ctx, shard.LeaderPatience)
	defer cancel()
	if h.AwaitControl(proving) != nil {
		return nil // asked again in a moment
	}
	_, err = h.openNewShards(ctx, true)
	return err
}

// openNewShards opens the shards that splits have made here. It reports whether the placement gives the node others, and opens
// those empty if the placement is proved.
func (h *holder) openNewShards(ctx context.Context, proved bool) (lacking bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	has, err := h.holdings()
	self, malformed := placement.ParseServer(h.Server)
	if err := errors.Join(err, malformed); err != nil {
		return false, err
	}
	for _, s := range h.Shards()[1:] {
		claim := s.Claim()
		// While another replica has the slots, it may yet apply the split. So this is asked before the store is.
		if _, noted := has[s.ID]; noted || claim.Generation == 0 || h.Store.Unclaimed(storage.ShardID(s.ID), claim.Low, claim.High) != nil {
			continue
		}
		named := func(r placement.Replica) bool { return r.Server == self }
		switch {
		case h.Store.Has(storage.ShardID(s.ID)):
			if err := h.inherit(s); err != nil {
				err = fmt.Errorf("cluster: shard %d: %w", s.ID, err)
				if ctx.Err() == nil {
					h.Fail(err) // as for any replica that cannot be opened
				}
				return false, err
			}
		case !slices.ContainsFunc(h.Places.Replicas(s.ID), named):
		case proved:
			if _, err := h.beginAnew(ctx, s, holding{How: added}); err != nil {
				return false, err
			}
		default:
			lacking = true
		}
	}
	return lacking, nil
}

// inherit opens a shard whose state a split has made here. The note of it comes after state and log are on disk, and before the
// replica can vote. The caller has h.mu.
func (h *holder) inherit(s *shard.Shard) error {
	var parent *shard.Replica
	for _, other := range h.Shards() {
		if r := other.Held.Load(); r != nil && ShardID(r.State.Bounds().Gave) == s.ID {
			parent = r
		}
	}
	r, err := h.openReplica(s)
	if err != nil {
		return err
	}
	if err = shard.SeedLog(h.Store, r.State); err == nil {
		err = h.noteHolding(s.ID, holding{How: added})
	}
	if err == nil {
		s.Held.Store(r)
		err = r.Join(nil)
	}
	if err != nil {
		s.Held.Store(nil)
		return errors.Join(err, r.Close())
	}
	if parent != nil && parent.Established() {
		h.Run(shard.Splitter{Replica: r}.Stand)
	}
	return nil
}
