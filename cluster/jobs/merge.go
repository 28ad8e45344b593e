package jobs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"vertebra/cluster/faultpoint"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Two adjacent shards are merged once the placement requests it and has put them on the same servers. Progress is
// derived from the shards' state, so new leaders can resume at any step:
//
//   1. The absorbed shard's leader waits until all reachable nodes are ready and the surviving shard's log is ahead of
//     its own.
//   2. It pauses new events, drains its outbox and proposes the freeze. Requests for its slots now wait.
//   3. The surviving shard's leader sees the freeze locally, and waits until a quorum has made the frozen state
//     durable.
//   4. It proposes the merge, at an index above that of the freeze. The waiting requests move to it.
//   5. It proposes sort commands until the keys are merged (storage/merge.go).
//
// A freeze is never undone. The shards have the same voters, so if step 4 has no quorum, neither would the frozen
// shard. The survivor keeps its outbox cursor and queues. To preserve order, the merge makes its queue for each target
// wait for that of the frozen shard.

// Before the freeze, the surviving log is extended to freezeLead entries beyond the other. At the freeze it may trail
// by up to freezeGap, which markers can fill quickly.
const freezeLead, freezeGap = 128, 4096

// freezeStep performs steps 1 and 2, or returns the reason for waiting.
func (j *jobs) freezeStep(ctx context.Context, planned shard.PlannedMerge) error {
	ctx, cancel := context.WithTimeout(ctx, splitStepTimeout)
	defer cancel()
	var into *shard.Replica
	if s := j.all.ShardByID(planned.Into); s != nil {
		into = s.Serving()
	}
	members := j.Replica.Group().Membership.Members()
	switch {
	case j.isFrozen():
		return nil
	case planned.Moving:
		return errMoving
	case into == nil || !sameServers(members.Servers, into.Group().Membership.Members().Servers):
		return errors.New("the shards do not have the same servers yet")
	case j.Replica.State.AppliedIndex() > into.State.AppliedIndex()+shard.MaxLogGap:
		return errors.New("the other shard's log is too far behind")
	case j.Replica.Clock.Base.Now().Before(j.splitting.rested):
		return j.SplitWaits()
	}
	if err := j.mayMerge(ctx, Of(into)); err != nil {
		return err
	}
	// The merged shard takes the higher of the two collection floors, which could invalidate a retained snapshot.
	if kept, err := j.all.kept(ctx, j.Replica); err != nil || kept != math.MaxUint64 {
		return cmp.Or(err, errors.New("an extract is under way"))
	}
	// Use the current placement, because a stale one may have the merge in the opposite direction.
	if err := j.all.AwaitControl(ctx); err != nil || j.Replica.Host.Places.Merge(j.Replica.ID) != planned {
		return err
	}
	err := j.Replica.CheckMergeReady(ctx, members.Servers, shard.MergeRequest{
		Shard: j.Replica.ID, Into: planned.Into, Generation: planned.Generation, IntoGeneration: planned.IntoGeneration,
		Above: j.Replica.State.AppliedIndex() + freezeLead,
	})
	if err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.MergeReady)
	index, err := j.proposeDrained(ctx, members.Index, func(ctx context.Context) (freeze record.Command, err error) {
		if j.Replica.State.AppliedIndex() > into.State.AppliedIndex()+freezeGap {
			return freeze, errors.New("the other shard's log is behind")
		}
		view, _, err := j.Replica.StateView(ctx)
		if err != nil {
			return freeze, err
		}
		defer view.Close()
		_, err = j.waitingTargets(view) // they must fit in the merge's mutation
		return record.Command{Kind: record.KindFreeze, Merge: record.Merge{Generation: planned.Generation, With: uint16(planned.Into)}}, err
	})
	if err == nil {
		faultpoint.Reach(ctx, faultpoint.MergeFrozen)
		j.Replica.Host.Log.Info("a shard is frozen for a merge", "shard", j.Replica.ID, "into", planned.Into, "index", index)
	}
	return err
}

// sameServers reports whether two groups have the same servers in the same roles.
func sameServers(a, b []raft.Server) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(of raft.Server) bool {
		return !slices.ContainsFunc(b, func(other raft.Server) bool { return other.ID == of.ID && other.Suffrage == of.Suffrage })
	})
}

// mayMerge returns nil if both shards have finished all reindexing and backfills, so that their markers agree.
func (j *jobs) mayMerge(ctx context.Context, other *jobs) error {
	unfinished := errors.New("a shard is being reindexed or backfilled")
	version, config := j.Replica.Host.Places.Version(), j.all.config
	if version >= config.composedSince() && !(j.IsReindexed(ctx) && other.IsReindexed(ctx)) {
		return unfinished
	}
	for _, of := range []*jobs{j, other} {
		view, err := requests.LocalView(ctx, of.Replica)
		if err != nil {
			return err
		}
		defer view.Close()
		for _, b := range config.Backfills {
			note, _, err := view.Get(markerKey(shard.ClaimOf(of.Replica.ID, view.State().Bounds()), backfillNotes+b.Name))
			if err != nil {
				return err
			}
			if version >= b.Since && string(note.Body) != BackfillDone {
				return unfinished
			}
		}
	}
	return nil
}

// absorbLoop performs steps 3 and 4 whenever this node is the leader and has a frozen neighbour. It has its own
// goroutine because requests are blocked until it finishes.
func (j *jobs) absorbLoop() {
	for logged := ""; ; {
		select {
		case <-j.absorbing:
		case <-j.Replica.Ctx.Done():
			return
		}
		for j.Replica.Established() && j.Replica.Ctx.Err() == nil {
			frozen := j.Replica.FrozenNeighbour()
			if frozen == nil {
				break
			}
			err := j.absorb(Of(frozen))
			j.splitting.waits.Store(&err)
			if err == nil {
				break
			}
			if err.Error() != logged && j.Replica.Ctx.Err() == nil {
				logged = err.Error()
				j.Replica.Host.Log.Warn("cannot merge a frozen shard yet; its requests are waiting", "shard", frozen.ID, "into", j.Replica.ID, "error", err)
			}
			pacing.SleepOn(j.Replica.Ctx, j.Replica.Clock.Base, shard.LeaderPoll)
		}
	}
}

// absorb makes one attempt at steps 3 and 4.
func (j *jobs) absorb(frozen *jobs) error {
	ctx, cancel := context.WithTimeout(j.Replica.Ctx, splitStepTimeout)
	defer cancel()
	members, at := j.Replica.Group().Membership.Members(), frozen.Replica.State.Bounds().FrozenAt
	if err := j.Replica.CheckMergeReady(ctx, members.Servers, shard.MergeRequest{Shard: frozen.Replica.ID, Into: j.Replica.ID, Frozen: at}); err != nil {
		return err
	}
	if err := j.Replica.RaiseLog(ctx, at); err != nil {
		return err
	}
	theirs, _, err := frozen.Replica.StateView(ctx)
	if err != nil {
		return err
	}
	defer theirs.Close()
	waiting, err := frozen.waitingTargets(theirs)
	if err != nil {
		return err
	}
	// Hold the queues' subjects, so that the outbox and its timers cannot keep conflicting with the merge.
	home := shard.HomeOf(j.Replica.ID, j.Replica.State.Bounds())
	for _, to := range waiting {
		queue := TargetKey(home, to).Subject
		if err := j.Replica.Shard.Queue.Enter(ctx, queue); err != nil {
			return err
		}
		defer j.Replica.Shard.Queue.Leave(queue)
	}
	ours, _, err := j.Replica.StateView(ctx)
	if err != nil {
		return err
	}
	defer ours.Close()
	if j.Replica.FrozenNeighbour() != frozen.Replica {
		return nil // another leader has merged them meanwhile, so ours may have a generation that would be accepted
	}
	command := record.Command{Kind: record.KindAbsorb, Merge: record.Merge{Generation: ours.Bounds().Generation, With: uint16(frozen.Replica.ID), Frozen: at}}
	if command.Mutation, err = j.mergeMutation(ours, frozen, theirs, waiting); err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.MergeAbsorbing)
	if now := j.Replica.Group().Membership.Members(); now.Index != members.Index || !now.Committed {
		return errServersChanging
	}
	result, err := j.Replica.Shard.Propose(ctx, command)
	if err == nil && result.Conflict != nil {
		return fmt.Errorf("the merge at %d was refused", result.Index)
	} else if err == nil {
		faultpoint.Reach(ctx, faultpoint.MergeCommitted)
		j.Replica.Host.Log.Info("a shard is merged", "shard", frozen.Replica.ID, "into", j.Replica.ID, "index", result.Index)
	}
	return err
}

// mergeMutation builds the merge's mutation. It carries over the markers that both shards share, and makes the survivor's
// delivery queues wait for those of the frozen shard.
func (j *jobs) mergeMutation(ours *storage.View, frozen *jobs, theirs *storage.View, waiting []record.Subject) (m record.Mutation, err error) {
	own, other := shard.ClaimOf(j.Replica.ID, ours.Bounds()), shard.ClaimOf(frozen.Replica.ID, theirs.Bounds())
	merged := shard.Claim{Shard: j.Replica.ID, Generation: max(own.Generation, other.Generation) + 1, Low: min(own.Low, other.Low), High: max(own.High, other.High)}
	m.Subject = own.InternalSubject(compositesNote)
	for _, name := range j.all.config.markerNames() {
		note, found, err := ours.Get(markerKey(own, name))
		same, _, failed := theirs.Get(markerKey(other, name))
		if err := errors.Join(err, failed); err != nil {
			return m, err
		}
		if found && bytes.Equal(note.Body, same.Body) {
			m.Writes = append(m.Writes, record.Write{Key: markerKey(merged, name), Version: 1, Body: note.Body})
		}
	}
	now := j.Replica.Clock.Now().UnixMicro()
	for _, to := range waiting {
		key := TargetKey(j.homeIn(ours), to)
		of, version, err := readTarget(ours, key)
		if err != nil {
			return m, err
		}
		next := version + 1
		if version == 0 {
			of, next = target{To: string(to), Due: now}, uint64(now) // see [EnqueueMutation]
		}
		of.Behind = append(of.Behind, string(TargetKey(frozen.homeIn(theirs), to).Subject))
		write, err := of.write(key, next)
		if err != nil {
			return m, err
		}
		m.Reads, m.Writes = append(m.Reads, record.Read{Key: key, Version: version}), append(m.Writes, write)
	}
	return m, nil
}
