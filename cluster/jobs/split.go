package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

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
	// sortBytes is what one sort command counts for with the node's throttle.
	sortBytes = 128 << 10
	// holdPatience bounds how long writes that make events wait for the outbox, and holdRest is the rest after that was in vain.
	holdPatience, holdRest = time.Second, 5 * time.Second
	// splitPatience bounds the other waits of a step.
	splitPatience = 10 * time.Second
	// maxHeldTargets bounds the targets that have deliveries waiting at a split: each takes two records of its mutation.
	maxHeldTargets = 1000
)

// SplitLoop splits the shards that this node leads, a step of each in turn, until the node closes. changed is told when the
// placement has changed; a cluster without splits does nothing else here.
func (a *All) SplitLoop(ctx context.Context, changed <-chan struct{}) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		busy := false
		for _, s := range a.Shards()[1:] {
			planned := a.host.Places.Split(s.ID)
			r := s.Held.Load()
			if r == nil || planned.New == 0 && !r.State.Bounds().Sorting() {
				continue
			}
			if again == nil {
				again = a.host.Clock.Base.After(splitEvery)
			}
			if r.Established() {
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

// SplitWaits says what the split of a shard that is led here waits for; nil while it goes on.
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
		return true, j.Host.Throttle.Take(ctx, sortBytes, shard.Unhurried)
	case planned.New == 0 || planned.Generation != b.Generation:
		return false, nil // the placement has not heard yet that it is done
	case b.Next == 0:
		result, err := j.Shard.Propose(ctx, record.Command{Kind: record.KindDivide, Split: split}, shard.Turn{})
		return result.Conflict == nil, err
	case planned.Moving:
		return false, errors.New("a replica is being moved")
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
	return false, j.split(ctx, split, members.Index)
}

// errOutboxBehind: the outbox did not come to the end while events were held back.
var errOutboxBehind = errors.New("the shard's events are not all delivered yet")

// split proposes the split once the outbox has nothing left. configured is the log index of the configuration that it names.
func (j *jobs) split(ctx context.Context, split record.Split, configured uint64) error {
	delivers := j.all.config.Outbox != nil
	if delivers { // first without holding any write: the outbox may be hours behind
		if _, err := j.drainOutbox(ctx); err != nil {
			return errOutboxBehind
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
		command := record.Command{Kind: record.KindSplit, Split: split, Floor: math.MaxUint64}
		if err == nil && delivers {
			command.Floor = marked.Index
			err = j.outbox.drains.Wait(holding, j.Ctx, int64(marked.Index), j.outbox.wake)
		}
		if err != nil {
			break
		}
		// Only a leader that has led all along is sure to see what its outbox has left to wait.
		if now, err := j.ProveHere(holding); err != nil || now != term {
			break
		}
		if command.Mutation, err = j.handDown(holding, split); err != nil {
			return err
		}
		if now := j.Group().Members(); now.Index != configured || !now.Committed {
			return errors.New("the shard's servers are changing")
		}
		result, err := j.Shard.Propose(ctx, command, shard.Turn{})
		if err != nil {
			return err
		}
		if result.Conflict == nil {
			j.Host.Log.Info("a shard is split", "shard", j.ID, "new", split.New, "index", result.Index)
			j.splitting.rested = time.Time{}
			return nil
		}
	}
	return errOutboxBehind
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
	names := []string{compositesNote}
	for _, backfill := range j.all.config.Backfills {
		names = append(names, backfillNotes+backfill.Name)
	}
	for _, name := range names {
		note, found, err := view.Get(noteKey(whole, name))
		if err != nil {
			return m, err
		}
		for _, half := range halves {
			if found {
				m.Writes = append(m.Writes, record.Write{Key: noteKey(half, name), Version: 1, Body: note.Body})
			}
		}
	}
	now, targets := j.Clock.Now().UnixMicro(), 0
	for found, err := range view.Records(record.OutboxTargets, b.Low, b.High) {
		var of target
		if err == nil {
			of, _, err = readTarget(view, found.Key)
		}
		if err != nil {
			return m, err
		}
		if found.Key != TargetKey(whole, record.Subject(of.To)) {
			continue // of an earlier generation: this one's queue waits behind it
		}
		if targets++; targets > maxHeldTargets {
			return m, fmt.Errorf("deliveries wait for more than %d targets", maxHeldTargets)
		}
		for _, half := range halves {
			next := target{To: of.To, Behind: string(found.Key.Subject), Due: now}
			write, err := next.write(TargetKey(half, record.Subject(of.To)), uint64(now))
			if err != nil {
				return m, err
			}
			m.Writes = append(m.Writes, write)
		}
	}
	return m, nil
}

// claimIn is the shard's claim in a view of a replica here.
func (j *jobs) claimIn(view *storage.View) shard.Claim { return shard.ClaimOf(j.ID, view.Bounds()) }
