package cluster

import (
	"errors"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// A replica has diverged when its group went on without what it has applied (consensus.DivergedError). That happens when
// disks of other nodes have come back from an earlier time, and then acknowledged writes may be lost. The replica cannot
// undo what it applied, nor can the group take it back, so it is replaced: it stops serving, what the node has on disk is
// kept in a copy (package folder), and the replica begins anew and gets the group's state.

// notices say what is wrong with the node: with what it was given, and that there are copies of diverged replicas.
func (h *holder) notices() (notices []placement.Problem) {
	if h.given != nil {
		notices = h.given()
	}
	return append(notices, h.folder.Copies()...)
}

// failedGroup is told that a replica's group has ended for good.
func (h *holder) failedGroup(r *shard.Replica, err error) {
	var diverged *consensus.DivergedError
	if !errors.As(err, &diverged) {
		h.Fail(h.folder.OrDamaged(err))
		return
	}
	h.Run(func() { h.replaceDiverged(r, diverged) })
}

// replaceDiverged has a replica begin anew. What fails is tried again, and until it is done the replica serves nothing.
func (h *holder) replaceDiverged(r *shard.Replica, why *consensus.DivergedError) {
	h.Log.Error("a replica has diverged from its shard, and acknowledged writes may be lost: have disks of other nodes gone back to an earlier state? It is replaced",
		"shard", r.ID, "committed", why.Committed, "copy", h.folder.CopyPath())
	h.folder.Count("replica")
	r.Current.Store(false)
	for {
		err := h.takeOut(r)
		if err == nil {
			err = h.replace(r)
		}
		if err == nil || h.Ctx.Err() != nil || r.Shard.IsRetired() {
			return
		}
		h.Log.Error("a diverged replica is not replaced yet", "shard", r.ID, "error", err)
		select {
		case <-h.Clock.Base.After(restoreAgain):
		case <-h.Ctx.Done():
			return
		}
	}
}

// takeOut closes a diverged replica, and keeps what it has.
func (h *holder) takeOut(r *shard.Replica) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.Shard.Held.CompareAndSwap(r, nil) {
		if err := r.Close(); err != nil {
			return err
		}
	}
	if has, err := h.holdings(); err != nil || r.Shard.Held.Load() != nil || has[r.ID].How == erasing {
		return err
	}
	return h.folder.KeepDiverged(r.ID, r.State.AppliedIndex())
}

// replace opens an empty replica in the place of one that was taken out.
func (h *holder) replace(r *shard.Replica) error {
	leader, err := r.Shard.LeaderEnd(h.Ctx)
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
	if !held || r.Shard.Held.Load() != nil {
		return nil // it has left the node, or was opened anew for a move
	}
	fresh, err := h.beginAnew(h.Ctx, r.Shard, holding{How: added, Move: was.Move, Leader: &leader})
	if err != nil {
		return err
	}
	h.Log.Warn("the replica begins anew, and gets its state from the shard's others", "shard", r.ID)
	if r.ID == 0 {
		h.Run(func() { h.followAnew(fresh) })
	}
	return nil
}

// followAnew has what this node keeps in memory of the control group made anew, once the new replica has caught up:
// records that only the old one had would stay there.
func (h *holder) followAnew(r *shard.Replica) {
	for !r.Current.Load() {
		select {
		case <-h.Clock.Base.After(shard.PullEvery):
		case <-r.Ctx.Done():
			return
		}
	}
	r.Recalls.Store(true) // with the next entry, which is this one if there is no other
	for r.Recalls.Load() && r.Ctx.Err() == nil {
		if _, err := r.Shard.Propose(r.Ctx, record.Command{Kind: record.KindMarker}, shard.Turn{}); err != nil {
			h.Log.Info("the control group's records are not read anew yet", "error", err)
		}
		select {
		case <-h.Clock.Base.After(shard.PullEvery):
		case <-r.Ctx.Done():
		}
	}
}
