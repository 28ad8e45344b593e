package cluster

import (
	"errors"

	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// A replica has diverged if it has applied entries that its group no longer has (consensus.DivergedError). This happens
// when other nodes' disks are rolled back, and acknowledged writes may then be lost. Applied entries cannot be undone,
// so the replica is replaced: it stops serving, package datadir saves a copy of the node's data, and an empty replica
// receives the group's state.

// notices returns the problems from Config.Notices and those about saved copies of diverged replicas.
func (h *holder) notices() (notices []placement.Problem) {
	if h.externalNotices != nil {
		notices = h.externalNotices()
	}
	return append(notices, h.folder.DivergedCopies()...)
}

// onGroupFailure handles a fatal error of a replica's raft group. Divergence replaces the replica; any other error fails
// the node.
func (h *holder) onGroupFailure(r *shard.Replica, err error) {
	var diverged *consensus.DivergedError
	if !errors.As(err, &diverged) {
		h.control.Fail(h.folder.WrapIfDamaged(err))
		return
	}
	h.control.Host.Background.Run(func() { h.replaceDiverged(r, diverged) })
}

// replaceDiverged replaces a diverged replica with an empty one, retrying until it succeeds. The replica serves no
// requests during that time.
func (h *holder) replaceDiverged(r *shard.Replica, why *consensus.DivergedError) {
	h.control.Host.Log.Error("a replica has diverged from its shard and is being replaced; acknowledged writes may be lost; check whether other nodes' disks were rolled back",
		"shard", r.ID, "committed", why.Committed, "copy", h.folder.CopyPath())
	h.folder.CountDamage("replica")
	r.AsFollower.Current.Store(false)
	for {
		err := h.closeDiverged(r)
		if err == nil {
			err = h.replace(r)
		}
		if err == nil || h.control.Host.Background.Ctx.Err() != nil || r.Shard.IsRetired() {
			return
		}
		h.control.Host.Log.Error("cannot replace a diverged replica; will retry", "shard", r.ID, "error", err)
		select {
		case <-h.control.Host.Clock.Base.After(restoreRetryDelay):
		case <-h.control.Host.Background.Ctx.Done():
			return
		}
	}
}

// closeDiverged closes a diverged replica and saves a copy of its data.
func (h *holder) closeDiverged(r *shard.Replica) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.Shard.Local.CompareAndSwap(r, nil) {
		if err := r.Close(); err != nil {
			return err
		}
	}
	if has, err := h.holdings(); err != nil || r.Shard.Local.Load() != nil || has[r.ID].How == datadir.Erasing {
		return err
	}
	return h.folder.KeepDiverged(r.ID, r.State.AppliedIndex())
}

// replace opens an empty replica in place of one closed by closeDiverged.
func (h *holder) replace(r *shard.Replica) error {
	leader, err := r.Shard.LeaderEnd(h.control.Host.Background.Ctx)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	has, err := h.holdings()
	if err != nil {
		return err
	}
	was, held := has[r.ID]
	if !held || r.Shard.Local.Load() != nil {
		return nil // the replica has left the node, or a move has reopened it
	}
	fresh, err := h.resetReplica(h.control.Host.Background.Ctx, r.Shard, datadir.Holding{How: datadir.Added, Move: was.Move, Leader: &leader})
	if err != nil {
		return err
	}
	h.control.Host.Log.Warn("rebuilding the diverged replica from the shard's other replicas", "shard", r.ID)
	if r.ID == 0 {
		h.control.Host.Background.Run(func() { h.reloadControl(fresh) })
	}
	return nil
}

// reloadControl rebuilds the in-memory view of the control group once the new replica has caught up. Otherwise, records
// that only the diverged replica had would remain in it.
func (h *holder) reloadControl(r *shard.Replica) {
	for !r.AsFollower.Current.Load() {
		select {
		case <-h.control.Host.Clock.Base.After(shard.RefreshInterval):
		case <-r.Ctx.Done():
			return
		}
	}
	r.ReloadPending.Store(true) // takes effect with the next entry; the marker below ensures that there is one
	for r.ReloadPending.Load() && r.Ctx.Err() == nil {
		if _, err := r.Shard.Propose(r.Ctx, record.Command{Kind: record.KindMarker}, shard.Turn{}); err != nil {
			h.control.Host.Log.Info("cannot reload the control group's records; will retry", "error", err)
		}
		select {
		case <-h.control.Host.Clock.Base.After(shard.RefreshInterval):
		case <-r.Ctx.Done():
		}
	}
}
