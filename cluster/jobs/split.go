package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// The leader of a shard splits it when the placement says so. The shard's state says how far that is, so any later leader goes
// on from there:
//
//  1. divide, and sort until the new shard's keys are copied (storage/split.go)
//  2. wait until the group's servers are settled and every replica that answers is ready
//  3. hold new events back until the outbox has come to the end, and propose the split. Apply refuses it if an event slipped in
//  4. sort until the postings that were given away are gone
//
// So no event is on its way at the split, and both halves begin their outboxes there. Deliveries that wait for a target stay in
// their queue, in whichever half that is. The split's own mutation gives both halves a queue for that target that waits behind
// the old one, and the notes of what the shard has reindexed and backfilled.

const (
	// splitEvery is how often a leader looks whether a split can go on.
	splitEvery = 200 * time.Millisecond
	// sortBytes is what one sort command counts for with the node's scheduler.
	sortBytes = 128 << 10
	// holdPatience bounds how long writes that make events wait for the outbox, and holdRest is the rest after that was in vain.
	holdPatience, holdRest = time.Second, 5 * time.Second
	// splitPatience bounds the other waits of a step.
	splitPatience = 10 * time.Second
	// maxHeldTargets bounds the targets that have deliveries waiting at a split: each takes two records of its mutation.
	maxHeldTargets = 1000
)

// SplitLoop splits the shards that this node leads, or freezes them for a merge, a step of each in turn, until the node closes.
// changed is told when the placement has changed, and reshaped when a shard has; a cluster without either does nothing else here.
func (a *All) SplitLoop(ctx context.Context, changed, reshaped <-chan struct{}) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		busy := false
		for _, s := range a.Shards()[1:] {
			planned, merge := a.host.Places.Split(s.ID), a.host.Places.Merge(s.ID)
			r := s.Held.Load()
			if r == nil || planned.New == 0 && merge.Into == 0 && !r.State.Bounds().Sorting() {
				continue
			}
			if again == nil {
				again = a.host.Clock.Base.After(splitEvery)
			}
			switch {
			case !r.Established():
			case merge.Into != 0 && !r.State.Bounds().Sorting():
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
		if again == nil && a.Claims() != nil { // a replica may come here that has postings to remove
			again = a.host.Clock.Base.After(collectEvery)
		}
		select {
		case <-changed:
		case <-reshaped:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// size is what a shard took on disk in one of its generations.
type size struct {
	generation uint32
	bytes      uint64
}

// Size is what the shard's records took on disk when its leader last looked, and the generation that it had then.
func (j *jobs) Size() (bytes uint64, generation uint32) {
	if last := j.splitting.size.Load(); last != nil {
		return last.bytes, last.generation
	}
	return 0, 0
}

// SplitWaits says what the split or the merge of a shard that is led here waits for; nil while it goes on.
func (j *jobs) SplitWaits() error {
	if err := j.splitting.waits.Load(); err != nil {
		return *err
	}
	return nil
}

// splitStep takes the next step. sorted says that the one after it can follow at once.
func (j *jobs) splitStep(ctx context.Context, planned shard.PlannedSplit) (sorted bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, splitPatience)
	defer cancel()
	b := j.State.Bounds()
	split := record.Split{Generation: b.Generation, New: uint16(planned.New)}
	switch {
	case b.Sorting():
		if _, err := j.Shard.Propose(ctx, record.Command{Kind: record.KindSort}, shard.Turn{}); err != nil {
			return false, err
		}
		faultpoint.Reach(ctx, faultpoint.SplitSorted)
		return true, j.Host.Scheduler.WaitBytes(ctx, background.Split, sortBytes, background.NoLimit)
	case planned.New == 0 || planned.Generation != b.Generation:
		return false, nil // the placement has not heard yet that it is done
	case b.Next == 0:
		result, err := j.Shard.Propose(ctx, record.Command{Kind: record.KindDivide, Split: split}, shard.Turn{})
		return result.Conflict == nil, err
	case planned.Moving:
		return false, errMoving
	case j.Clock.Base.Now().Before(j.splitting.rested):
		return false, j.SplitWaits()
	}
	members := j.Group().Members()
	if err := (shard.Splitter{Replica: j.Replica}).AllReady(ctx, members.Servers, planned.New); err != nil {
		return false, err
	}
	if split.Servers, err = json.Marshal(members.Servers); err != nil {
		return false, err
	}
	faultpoint.Reach(ctx, faultpoint.SplitReady)
	index, err := j.proposeDrained(ctx, members.Index, func(ctx context.Context) (record.Command, error) {
		m, err := j.handDown(ctx, split)
		return record.Command{Kind: record.KindSplit, Split: split, Mutation: m}, err
	})
	if err == nil {
		faultpoint.Reach(ctx, faultpoint.SplitCommitted)
		j.Host.Log.Info("a shard is split", "shard", j.ID, "new", split.New, "index", index)
	}
	return false, err
}

// What splits and merges wait for.
var (
	// errOutboxBehind: the outbox did not come to the end while events were held back.
	errOutboxBehind    = errors.New("the shard's events are not all delivered yet")
	errServersChanging = errors.New("the shard's servers are changing")
	errMoving          = errors.New("a replica is being moved")
)

// proposeDrained proposes a split or a freeze once the outbox has nothing left, and returns its log index. configured is that of
// the configuration which the step was decided on.
func (j *jobs) proposeDrained(ctx context.Context, configured uint64, last func(context.Context) (record.Command, error)) (uint64, error) {
	delivers := j.all.config.Outbox != nil
	if delivers { // first without holding any write: the outbox may be hours behind
		if _, err := j.drainOutbox(ctx); err != nil {
			return 0, errOutboxBehind
		}
	}
	term, _, _ := j.Tenure()
	holding, cancel := context.WithTimeout(ctx, holdPatience)
	defer cancel()
	context.AfterFunc(holding, shard.Splitter{Replica: j.Replica}.HoldEvents())
	j.splitting.rested = j.Clock.Base.Now().Add(holdRest)
	for holding.Err() == nil {
		// Behind the marker, what was proposed before the hold is visible.
		marked, err := j.Shard.Propose(holding, record.Command{Kind: record.KindMarker}, shard.Turn{})
		floor := uint64(math.MaxUint64)
		if err == nil && delivers {
			floor = marked.Index
			err = j.outbox.drains.Wait(holding, j.Ctx, int64(marked.Index), j.outbox.wake)
		}
		if err != nil {
			break
		}
		faultpoint.Reach(ctx, faultpoint.OutboxDrained)
		// Only a leader that has led all along is sure to see what its outbox has left to wait.
		if now, err := j.ProveHere(holding); err != nil || now != term {
			break
		}
		command, err := last(holding)
		if command.Floor = floor; err != nil {
			return 0, err
		}
		if now := j.Group().Members(); now.Index != configured || !now.Committed {
			return 0, errServersChanging
		}
		result, err := j.Shard.Propose(ctx, command, shard.Turn{})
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

// handDown is the mutation by which both halves get what the shard has noted for itself.
func (j *jobs) handDown(ctx context.Context, split record.Split) (m record.Mutation, err error) {
	view, _, err := j.StateView(ctx)
	if err != nil {
		return m, err
	}
	defer view.Close()
	b := view.Bounds()
	whole := shard.ClaimOf(j.ID, b)
	halves := []shard.Claim{
		{Shard: j.ID, Generation: b.Generation + 1, Low: b.Low, High: b.Middle() - 1},
		{Shard: shard.ShardID(split.New), Generation: b.Generation + 1, Low: b.Middle(), High: b.High},
	}
	m.Subject = whole.Own(compositesNote)
	for _, name := range j.all.config.noteNames() {
		note, found, err := view.Get(noteKey(whole, name))
		if err != nil {
			return m, err
		}
		m.Reads = append(m.Reads, record.Read{Key: noteKey(whole, name), Version: note.Version}) // or what is noted meanwhile is lost
		for _, half := range halves {
			if found {
				m.Writes = append(m.Writes, record.Write{Key: noteKey(half, name), Version: 1, Body: note.Body})
			}
		}
	}
	waiting, err := j.waitingTargets(view)
	if err != nil {
		return m, err
	}
	now := j.Clock.Now().UnixMicro()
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

// noteNames are those of the notes that a shard keeps of what it has reindexed and backfilled.
func (c Config) noteNames() []string {
	names := []string{compositesNote}
	for _, backfill := range c.Backfills {
		names = append(names, backfillNotes+backfill.Name)
	}
	return names
}

// waitingTargets lists the targets for which the shard's outbox has a queue in a view, and fails if they are too many.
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
			continue // from before a split or a merge: the outbox's own queue waits behind it
		}
		if all = append(all, record.Subject(of.To)); len(all) > maxHeldTargets {
			return nil, fmt.Errorf("deliveries wait for more than %d targets", maxHeldTargets)
		}
	}
	return all, nil
}

// homeIn is the claim that names the shard's cursor and queues in a view of a replica here.
func (j *jobs) homeIn(view *storage.View) shard.Claim { return shard.HomeOf(j.ID, view.Bounds()) }
