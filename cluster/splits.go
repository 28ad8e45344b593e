package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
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
func (rs *replicaSet) resizeLoop(ctx context.Context, split, placed <-chan struct{}) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		if rs.table.Claims() != nil {
			if err := rs.eraseAbsorbed(ctx); err != nil && ctx.Err() == nil {
				rs.host.Log.Warn("cannot erase a merged shard; will retry", "error", err)
			}
			if err := rs.adoptNewShards(ctx); err != nil && ctx.Err() == nil {
				rs.host.Log.Warn("cannot open a shard created by a split; will retry", "error", err)
			}
			again = rs.host.Clock.Base.After(tidyEvery)
		}
		select {
		case <-split:
		case <-placed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// adoptNewShards opens this node's replicas of shards created by splits.
func (rs *replicaSet) adoptNewShards(ctx context.Context) error {
	missing, err := rs.openNewShards(ctx, false)
	if err != nil || !missing {
		return err
	}
	// Confirm that the placement is current. A stale one may list a replica that the node has since erased.
	bounded, cancel := context.WithTimeout(ctx, shard.LeaderTimeout)
	defer cancel()
	if rs.table.AwaitControl(bounded) != nil {
		return nil // resizeLoop will retry
	}
	_, err = rs.openNewShards(ctx, true)
	return err
}

// openNewShards opens the shards whose state a local split has created. If the placement assigns the node other new
// shards, it opens them empty when confirmed is true, and sets missing otherwise.
func (rs *replicaSet) openNewShards(ctx context.Context, confirmed bool) (missing bool, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	list, err := rs.holdings()
	self, malformed := placement.ParseServer(rs.host.Server)
	if err := errors.Join(err, malformed); err != nil {
		return false, err
	}
	for _, s := range rs.table.Shards()[1:] {
		claim := s.Claim()
		// A replica that still owns the slots may apply the split at any time, so check this before Store.Has.
		if _, listed := list[s.ID]; listed || claim.Generation == 0 || rs.host.Store.CheckSlotsFree(storage.ShardID(s.ID), claim.Low, claim.High) != nil {
			continue
		}
		named := func(r placement.Replica) bool { return r.Server == self }
		switch {
		case rs.host.Store.Has(storage.ShardID(s.ID)):
			if err := rs.inherit(s); err != nil {
				err = fmt.Errorf("cluster: shard %d: %w", s.ID, err)
				if ctx.Err() == nil {
					rs.config.fail(err) // as for any replica that cannot be opened
				}
				return false, err
			}
		case !slices.ContainsFunc(rs.host.Places.Replicas(s.ID), named):
		case confirmed:
			if _, err := rs.resetReplica(ctx, s, datadir.Holding{How: datadir.Added}); err != nil {
				return false, err
			}
		default:
			missing = true
		}
	}
	return missing, nil
}

// inherit opens a shard whose state a local split has created. It records the replica after its state and log are
// durable, and before it can vote. rs.mu must be held.
func (rs *replicaSet) inherit(s *shard.Shard) error {
	var parent *shard.Replica
	for _, other := range rs.table.Shards() {
		if r := other.Local(); r != nil && base.ShardID(r.State.Bounds().SplitChild) == s.ID {
			parent = r
		}
	}
	r, err := rs.config.open(s)
	if err != nil {
		return err
	}
	if err = shard.SeedLog(rs.host.Store, r.State); err == nil {
		faultpoint.Reach(rs.host.Background.Ctx, faultpoint.SplitOpening)
		err = rs.saveHolding(s.ID, datadir.Holding{How: datadir.Added})
	}
	if err == nil {
		s.Attach(r)
		err = r.Join(nil)
	}
	if err != nil {
		s.Detach()
		return errors.Join(err, r.Close())
	}
	if parent != nil && parent.Established() {
		rs.host.Background.Run(r.Campaign)
	}
	return nil
}
