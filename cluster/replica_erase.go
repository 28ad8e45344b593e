package cluster

import (
	"context"

	"vertebra/cluster/base"
	"vertebra/cluster/datadir"
	"vertebra/consensus/pacing"
	"vertebra/storage"
)

// Removing a large shard from the search index takes minutes, so a node that stopped in the middle of an erasure
// finishes it in the background. The replica is never opened meanwhile. If the shard is assigned to the node again
// first, resetReplica does the erasing and replaces the record in the holdings, which ends the background task.

// afterErase returns what replaces the record of an interrupted erasure. A diverged replica is still a member of its
// group, so an empty one follows it.
func afterErase(was datadir.Holding) datadir.Holding {
	if was.Leader == nil {
		return datadir.Holding{}
	}
	return datadir.Holding{How: datadir.Added, Move: was.Move, Leader: was.Leader}
}

// mayEraseLater reports whether a node may start before it has finished erasing a replica. It needs the control group,
// and a merge must not absorb a state that is about to disappear. Without a state there is nothing slow to do.
func (rs *replicaSet) mayEraseLater(id base.ShardID) bool {
	state := rs.host.Store.LookupShard(storage.ShardID(id))
	return id > 0 && !rs.config.standalone && state != nil && state.Bounds().MergeTarget == 0
}

// resumeErase finishes an erasure that a restart interrupted, retrying until it succeeds or ctx is done.
func (rs *replicaSet) resumeErase(ctx context.Context, id base.ShardID) {
	for {
		err := rs.finishErase(ctx, id)
		if err == nil || ctx.Err() != nil {
			return
		}
		rs.host.Log.Warn("cannot finish erasing a replica; will retry", "shard", id, "error", err)
		if !pacing.SleepOn(ctx, rs.host.Clock.Base, tidyEvery) {
			return
		}
	}
}

// finishErase erases a replica if it is still marked as being erased.
func (rs *replicaSet) finishErase(ctx context.Context, id base.ShardID) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	list, err := rs.holdings()
	if err != nil || list[id].How != datadir.Erasing {
		return err
	}
	rs.host.Log.Info("finishing the erasure of a replica", "shard", id)
	next, s := afterErase(list[id]), rs.table.ShardByID(id)
	if next.How == "" || s == nil || s.IsRetired() {
		return rs.erase(ctx, id, datadir.Holding{})
	}
	_, err = rs.resetReplica(ctx, s, next)
	return err
}
