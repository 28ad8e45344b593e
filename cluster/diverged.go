package cluster

import (
	"errors"

	"vertebra/cluster/datadir"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/consensus/pacing"
)

// A replica has diverged if it has applied entries that its group no longer has (consensus.DivergedError). This happens
// when other nodes' disks are rolled back, and acknowledged writes may then be lost. Applied entries cannot be undone,
// so the replica is replaced: it stops serving, package datadir saves a copy of the node's data, and an empty replica
// receives the group's state.

// onGroupFailure handles a fatal error of a replica's raft group. Divergence replaces the replica; any other error fails
// the node.
func (rs *replicaSet) onGroupFailure(r *shard.Replica, err error) {
	var diverged *consensus.DivergedError
	if !errors.As(err, &diverged) {
		rs.config.fail(rs.dir.WrapIfDamaged(err))
		return
	}
	rs.host.Background.Run(func() { rs.replaceDiverged(r, diverged) })
}

// replaceDiverged replaces a diverged replica with an empty one, retrying until it succeeds. The replica serves no
// requests during that time.
func (rs *replicaSet) replaceDiverged(r *shard.Replica, why *consensus.DivergedError) {
	rs.host.Log.Error("a replica has diverged from its shard and is being replaced; acknowledged writes may be lost; check whether other nodes' disks were rolled back",
		"shard", r.ID, "committed", why.Committed, "copy", rs.dir.CopyPath())
	rs.dir.CountDamage("replica")
	r.MarkStale()
	for {
		err := rs.closeDiverged(r)
		if err == nil {
			err = rs.replace(r)
		}
		if err == nil || rs.host.Background.Ctx.Err() != nil || r.Shard.IsRetired() {
			return
		}
		rs.host.Log.Error("cannot replace a diverged replica; will retry", "shard", r.ID, "error", err)
		if !pacing.SleepOn(rs.host.Background.Ctx, rs.host.Clock.Base, restoreRetryDelay) {
			return
		}
	}
}

// closeDiverged closes a diverged replica and saves a copy of its data.
func (rs *replicaSet) closeDiverged(r *shard.Replica) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r.Shard.Local() == r {
		r.Shard.Detach()
		if err := r.Close(); err != nil {
			return err
		}
	}
	if list, err := rs.holdings(); err != nil || r.Shard.Local() != nil || list[r.ID].How == datadir.Erasing {
		return err
	}
	return rs.dir.KeepDiverged(r.ID, r.State.AppliedIndex())
}

// replace opens an empty replica in place of one closed by closeDiverged.
func (rs *replicaSet) replace(r *shard.Replica) error {
	leader, err := r.Shard.LeaderEnd(rs.host.Background.Ctx)
	if err != nil {
		return err
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	list, err := rs.holdings()
	if err != nil {
		return err
	}
	was, held := list[r.ID]
	if !held || r.Shard.Local() != nil {
		return nil // the replica has left the node, or a move has reopened it
	}
	fresh, err := rs.resetReplica(rs.host.Background.Ctx, r.Shard, datadir.Holding{How: datadir.Added, Move: was.Move, Leader: &leader})
	if err != nil {
		return err
	}
	rs.host.Log.Warn("rebuilding the diverged replica from the shard's other replicas", "shard", r.ID)
	if r.ID == 0 {
		// Otherwise records that only the diverged replica had would stay in the cache of the control group.
		rs.host.Background.Run(fresh.ReloadSettings)
	}
	return nil
}
