package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A shard's leader splits it when the placement requests that. Progress is derived from the shard's state, so a new
// leader can resume at any step:
//
//   1. Propose the division, then sort commands until the new shard's keys are copied (storage/split.go).
//   2. Wait until the configuration is stable and all reachable replicas are ready.
//   3. Pause new events, drain the outbox and propose the split. Apply rejects it if another event has slipped in.
//   4. Propose sort commands until the moved postings are removed.
//
// No event is in flight at the split, so both halves start their outboxes there. An existing delivery queue stays in
// whichever half owns its subject. The split's mutation gives both halves a new queue that waits for the old one, and
// copies the reindex and backfill markers to both.

const (
	// splitEvery is how often a leader retries a waiting split.
	splitEvery = 200 * time.Millisecond
	// sortBytes is the scheduler's charge for one sort command.
	sortBytes = 128 << 10
	// holdTimeout limits how long writes with events are paused while the outbox drains. holdCooldown is the delay after a
	// failed attempt.
	holdTimeout, holdCooldown = time.Second, 5 * time.Second
	// splitStepTimeout bounds the other waits of a step.
	splitStepTimeout = 10 * time.Second
	// maxHeldTargets limits the targets with queued deliveries at a split. Each adds two records to the split's
	// mutation.
	maxHeldTargets = 1000
)

// SplitLoop advances the splits and merge freezes of the shards that this node leads, one step per shard in turn, until
// ctx is done. It is woken by changed for placement changes, and by reshaped for splits and merges.
func (a *Supervisor) SplitLoop(ctx context.Context, changed, reshaped <-chan struct{}) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		busy := false
		for _, s := range a.Shards()[1:] {
			planned, merge := a.Host.Places.Split(s.ID), a.Host.Places.Merge(s.ID)
			r := s.Local()
			if r == nil || planned.New == 0 && merge.Into == 0 && !r.State.Bounds().MigratingKeys() {
				continue
			}
			if again == nil {
				again = a.Host.Clock.Base.After(splitEvery)
			}
			switch {
			case !r.Established():
			case merge.Into != 0 && !r.State.Bounds().MigratingKeys():
				err := Of(r).freezeStep(ctx, merge)
				Of(r).splitting.waits.Store(&err)
			default:
				sorted, err := Of(r).splitStep(ctx, planned)
				Of(r).splitting.waits.Store(&err)
				busy = busy || sorted && err == nil
			}
		}
		if busy {
			continue
		}
		if again == nil && a.Claims() != nil { // a replica with postings left to remove may be moved here
			again = a.Host.Clock.Base.After(collectEvery)
		}
		select {
		case <-changed:
		case <-reshaped:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// size is a shard's disk usage in one generation.
type size struct {
	generation uint32
	bytes      uint64
}

// Size returns the shard's last measured disk usage, and its generation at the time.
func (j *jobs) Size() (bytes uint64, generation uint32) {
	if last := j.splitting.size.Load(); last != nil {
		return last.bytes, last.generation
	}
	return 0, 0
}

// SplitWaits returns the reason why the shard's split or merge is waiting, or nil.
func (j *jobs) SplitWaits() error {
	if err := j.splitting.waits.Load(); err != nil {
		return *err
	}
	return nil
}

// splitStep performs the next step. sorted reports whether another can follow immediately.
func (j *jobs) splitStep(ctx context.Context, planned shard.PlannedSplit) (sorted bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, splitStepTimeout)
	defer cancel()
	b := j.Replica.State.Bounds()
	split := record.Split{Generation: b.Generation, New: uint16(planned.New)}
	switch {
	case b.MigratingKeys():
		if _, err := j.Replica.Shard.Propose(ctx, record.Command{Kind: record.KindMigrateKeys}); err != nil {
			return false, err
		}
		faultpoint.Reach(ctx, faultpoint.SplitSorted)
		return true, j.Replica.Host.Workers.Scheduler.WaitBytes(ctx, background.Split, sortBytes, background.NoLimit)
	case planned.New == 0 || planned.Generation != b.Generation:
		return false, nil // the placement has not observed the finished split yet
	case b.PendingChild == 0:
		result, err := j.Replica.Shard.Propose(ctx, record.Command{Kind: record.KindPrepareSplit, Split: split})
		return result.Conflict == nil, err
	case planned.Moving:
		return false, errMoving
	case j.Replica.Clock.Base.Now().Before(j.splitting.rested):
		return false, j.SplitWaits()
	}
	members := j.Replica.Group().Membership.Members()
	if err := j.Replica.CheckSplitReady(ctx, members.Servers, planned.New); err != nil {
		return false, err
	}
	if split.Servers, err = json.Marshal(members.Servers); err != nil {
		return false, err
	}
	faultpoint.Reach(ctx, faultpoint.SplitReady)
	index, err := j.proposeDrained(ctx, members.Index, func(ctx context.Context) (record.Command, error) {
		m, err := j.splitMutation(ctx, split)
		return record.Command{Kind: record.KindSplit, Split: split, Mutation: m}, err
	})
	if err == nil {
		faultpoint.Reach(ctx, faultpoint.SplitCommitted)
		j.Replica.Host.Log.Info("a shard is split", "shard", j.Replica.ID, "new", split.New, "index", index)
	}
	return false, err
}

// Reasons for a split or merge to wait.
var (
	// errOutboxBehind means that the outbox did not drain in time.
	errOutboxBehind    = errors.New("the shard's events are not all delivered yet")
	errServersChanging = errors.New("the shard's servers are changing")
	errMoving          = errors.New("a replica is being moved")
)

// proposeDrained drains the outbox, proposes the split or freeze that last builds, and returns its log index. It fails
// if the raft configuration is no longer the one at index configured.
func (j *jobs) proposeDrained(ctx context.Context, configured uint64, last func(context.Context) (record.Command, error)) (uint64, error) {
	delivers := j.all.config.Outbox != nil
	if delivers { // drain before pausing writes, as the outbox may be hours behind
		if _, err := j.drainOutbox(ctx); err != nil {
			return 0, errOutboxBehind
		}
	}
	term, _, _ := j.Replica.Tenure()
	holding, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	context.AfterFunc(holding, j.Replica.HoldEvents())
	j.splitting.rested = j.Replica.Clock.Base.Now().Add(holdCooldown)
	for holding.Err() == nil {
		// The marker is a barrier for proposals made before the pause.
		marked, err := j.Replica.Shard.Propose(holding, record.Command{Kind: record.KindMarker})
		floor := uint64(math.MaxUint64)
		if err == nil && delivers {
			floor = marked.Index
			err = j.outbox.drains.Wait(holding, j.Replica.Ctx, int64(marked.Index), j.outbox.wake)
		}
		if err != nil {
			break
		}
		faultpoint.Reach(ctx, faultpoint.OutboxDrained)
		// Only an uninterrupted leader is sure to see every queue that its outbox has written.
		if now, err := j.Replica.ConfirmLeadership(holding); err != nil || now != term {
			break
		}
		command, err := last(holding)
		command.Floor = floor
		if err != nil {
			return 0, err
		}
		if now := j.Replica.Group().Membership.Members(); now.Index != configured || !now.Committed {
			return 0, errServersChanging
		}
		result, err := j.Replica.Shard.Propose(ctx, command)
		if err != nil {
			return 0, err
		}
		if result.Conflict == nil {
			j.splitting.rested = time.Time{}
			return result.Index, nil
		}
	}
	return 0, errOutboxBehind
}

// splitMutation builds the split's mutation, which gives both halves the shard's markers and successors to its queues.
func (j *jobs) splitMutation(ctx context.Context, split record.Split) (m record.Mutation, err error) {
	view, _, err := j.Replica.StateView(ctx)
	if err != nil {
		return m, err
	}
	defer view.Close()
	b := view.Bounds()
	whole := shard.ClaimOf(j.Replica.ID, b)
	halves := []shard.Claim{
		{Shard: j.Replica.ID, Generation: b.Generation + 1, Low: b.Low, High: b.Middle() - 1},
		{Shard: base.ShardID(split.New), Generation: b.Generation + 1, Low: b.Middle(), High: b.High},
	}
	m.Subject = whole.InternalSubject(compositesNote)
	for _, name := range j.all.config.markerNames() {
		note, found, err := view.Get(markerKey(whole, name))
		if err != nil {
			return m, err
		}
		m.Reads = append(m.Reads, record.Read{Key: markerKey(whole, name), Version: note.Version}) // do not lose a concurrent update
		for _, half := range halves {
			if found {
				m.Writes = append(m.Writes, record.Write{Key: markerKey(half, name), Version: 1, Body: note.Body})
			}
		}
	}
	waiting, err := j.waitingTargets(view)
	if err != nil {
		return m, err
	}
	now := j.Replica.Clock.Now().UnixMicro()
	for _, to := range waiting {
		for _, half := range halves {
			next := target{To: string(to), Behind: []string{string(TargetKey(j.homeIn(view), to).Subject)}, Due: now}
			write, err := next.write(TargetKey(half, to), uint64(now))
			if err != nil {
				return m, err
			}
			m.Writes = append(m.Writes, write)
		}
	}
	return m, nil
}

// markerNames returns the names of the reindex and backfill markers.
func (c Config) markerNames() []string {
	names := []string{compositesNote}
	for _, backfill := range c.Backfills {
		names = append(names, backfillNotes+backfill.Name)
	}
	return names
}

// waitingTargets lists the targets that have a delivery queue. It fails if there are more than maxHeldTargets.
func (j *jobs) waitingTargets(view *storage.View) (all []record.Subject, err error) {
	home := j.homeIn(view)
	for found, err := range view.Records(record.OutboxTargets, home.Low, home.High) {
		var of target
		if err == nil {
			of, _, err = readTarget(view, found.Key)
		}
		if err != nil {
			return nil, err
		}
		if found.Key != TargetKey(home, record.Subject(of.To)) {
			continue // an inherited queue, for which the current one already waits
		}
		if all = append(all, record.Subject(of.To)); len(all) > maxHeldTargets {
			return nil, fmt.Errorf("deliveries wait for more than %d targets", maxHeldTargets)
		}
	}
	return all, nil
}

// homeIn returns the claim from which the keys of the shard's outbox cursor and queues are derived.
func (j *jobs) homeIn(view *storage.View) shard.Claim {
	return shard.HomeOf(j.Replica.ID, view.Bounds())
}
