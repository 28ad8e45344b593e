package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// A node acquires a shard created by a split in one of two ways. Usually its replica of the parent applies the split,
// which creates the new shard's state. If that replica instead received a snapshot from after the split, or left the
// node, the node opens an empty replica that has never voted, and the leader fills it.

// resizeLoop opens shards created by splits and erases shards absorbed by merges, until ctx is done.
func (h *holder) resizeLoop(ctx context.Context, split, placed <-chan struct{}) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		if h.control.Table.Claims() != nil {
			if err := h.eraseAbsorbed(ctx); err != nil && ctx.Err() == nil {
				h.control.Host.Log.Warn("cannot erase a merged shard; will retry", "error", err)
			}
			if err := h.holdNewShards(ctx); err != nil && ctx.Err() == nil {
				h.control.Host.Log.Warn("cannot open a shard created by a split; will retry", "error", err)
			}
			again = h.control.Host.Clock.Base.After(tidyEvery)
		}
		select {
		case <-split:
		case <-placed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// holdNewShards opens this node's replicas of shards created by splits.
func (h *holder) holdNewShards(ctx context.Context) error {
	lacking, err := h.openNewShards(ctx, false)
	if err != nil || !lacking {
		return err
	}
	// Confirm that the placement is current. A stale one may list a replica that the node has since erased.
	proving, cancel := context.WithTimeout(ctx, shard.LeaderTimeout)
	defer cancel()
	if h.control.Table.AwaitControl(proving) != nil {
		return nil // resizeLoop will retry
	}
	_, err = h.openNewShards(ctx, true)
	return err
}

// openNewShards opens the shards whose state a local split has created. If the placement assigns the node other new
// shards, it opens them empty when proved is true, and sets lacking otherwise.
func (h *holder) openNewShards(ctx context.Context, proved bool) (lacking bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	has, err := h.holdings()
	self, malformed := placement.ParseServer(h.control.Host.Server)
	if err := errors.Join(err, malformed); err != nil {
		return false, err
	}
	for _, s := range h.control.Table.Shards()[1:] {
		claim := s.Claim()
		// A replica that still owns the slots may apply the split at any time, so check this before Store.Has.
		if _, noted := has[s.ID]; noted || claim.Generation == 0 || h.control.Host.Store.CheckSlotsFree(storage.ShardID(s.ID), claim.Low, claim.High) != nil {
			continue
		}
		named := func(r placement.Replica) bool { return r.Server == self }
		switch {
		case h.control.Host.Store.Has(storage.ShardID(s.ID)):
			if err := h.inherit(s); err != nil {
				err = fmt.Errorf("cluster: shard %d: %w", s.ID, err)
				if ctx.Err() == nil {
					h.control.Fail(err) // as for any replica that cannot be opened
				}
				return false, err
			}
		case !slices.ContainsFunc(h.control.Host.Places.Replicas(s.ID), named):
		case proved:
			if _, err := h.resetReplica(ctx, s, datadir.Holding{How: datadir.Added}); err != nil {
				return false, err
			}
		default:
			lacking = true
		}
	}
	return lacking, nil
}

// inherit opens a shard whose state a local split has created. It records the replica after its state and log are
// durable, and before it can vote. h.mu must be held.
func (h *holder) inherit(s *shard.Shard) error {
	var parent *shard.Replica
	for _, other := range h.control.Table.Shards() {
		if r := other.Local.Load(); r != nil && ShardID(r.State.Bounds().SplitChild) == s.ID {
			parent = r
		}
	}
	r, err := h.openReplica(s)
	if err != nil {
		return err
	}
	if err = shard.SeedLog(h.control.Host.Store, r.State); err == nil {
		faultpoint.Reach(h.control.Host.Background.Ctx, faultpoint.SplitOpening)
		err = h.saveHolding(s.ID, datadir.Holding{How: datadir.Added})
	}
	if err == nil {
		s.Local.Store(r)
		err = r.Join(nil)
	}
	if err != nil {
		s.Local.Store(nil)
		return errors.Join(err, r.Close())
	}
	if parent != nil && parent.Established() {
		h.control.Host.Background.Run(shard.Splitter{Replica: r}.Campaign)
	}
	return nil
}
