package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Backfill is what this build decides elsewhere when it writes a record of some table, and
// earlier builds did not. Once the last of those is gone, the leader of each shard has it decided
// for all records that are there, and notes in the shard that it was.
type Backfill struct {
	// Name is the note's; on disk.
	Name string
	// Since is the cluster version whose builds do it by themselves.
	Since int
	Table record.Table
	// Owed returns the decision that a record calls for, on any subject; false for none. It may be
	// taken again, and changes nothing then.
	Owed func(record.Record) (shard.Ask, bool)
}

// CheckBackfills refuses one that no cluster would ever begin.
func (c Config) CheckBackfills() error {
	for _, b := range c.Backfills {
		if b.Since > shard.VersionNewest {
			return fmt.Errorf("cluster: backfill %s is of cluster version %d, and this build knows %d", b.Name, b.Since, shard.VersionNewest)
		}
	}
	return nil
}

// backfilling is how far a replica has done one.
type backfilling struct {
	// generation is the shard's when the walk began. A note of an earlier one may have come too late to be handed down.
	generation uint32
	began      time.Time
	done       bool
	next       record.Slot // where to go on
	owed       int         // decisions that were called for
}

func (j *jobs) Backfill(ctx context.Context, b Backfill) error {
	walk, generation := j.backfills[b.Name], j.claim().Generation
	low, high := j.State.Slots()
	if walk == nil || walk.generation != generation {
		// What earlier builds have proposed is in the log before the note, so the walk sees it.
		done, err := j.noteBackfill(ctx, b, backfillBegun)
		if err != nil {
			return err
		}
		walk = &backfilling{generation: generation, began: j.Clock.Base.Now(), done: done, next: low}
		j.backfills[b.Name] = walk
	}
	if walk.done {
		return nil
	}
	for walk.next <= high {
		if err := j.backfillSome(ctx, b, walk, high); err != nil {
			return err
		}
	}
	if _, err := j.noteBackfill(ctx, b, BackfillDone); err != nil {
		return err
	}
	walk.done = true
	j.Host.Log.Info("a shard is backfilled", "shard", j.ID, "backfill", b.Name, "decisions", walk.owed, "seconds", j.Clock.Base.Now().Sub(walk.began).Seconds())
	return nil
}

// backfillSome has decided what is owed by the next records.
func (j *jobs) backfillSome(ctx context.Context, b Backfill, walk *backfilling, high record.Slot) error {
	var asks []shard.Ask
	looked, next, err := j.walk(ctx, b.Table, walk.next, high, func(_ *storage.View, found record.Record) error {
		if ask, owed := b.Owed(found); owed {
			asks = append(asks, ask)
		}
		return nil
	})
	for len(asks) > 0 && err == nil {
		some := asks[:min(len(asks), reindexAtOnce)]
		for _, answer := range j.all.DecideAll(ctx, some) {
			err = errors.Join(err, answer.Err)
		}
		asks, walk.owed = asks[len(some):], walk.owed+len(some)
	}
	if !j.Established() {
		return errors.Join(errElsewhere, err)
	}
	if err != nil {
		return err
	}
	walk.next = next
	return j.Host.Scheduler.WaitBytes(ctx, background.Backfill, looked*lookedBytes, background.NoLimit)
}

// The notes of a backfill.
const (
	backfillBegun = "begun"
	BackfillDone  = "done"
)

// Backfilled reports whether every data shard has noted that a backfill is done.
func (a *All) Backfilled(ctx context.Context, name string) (bool, error) {
	for _, s := range a.Shards()[1:] {
		key := noteKey(s.Claim(), backfillNotes+name)
		view, err := a.View(ctx, key.Subject, shard.Freshness{})
		if err != nil {
			return false, err
		}
		note, _, err := view.Get(key)
		done := string(note.Body) == BackfillDone
		if view.Close(); err != nil || !done {
			return false, err
		}
	}
	return true, nil
}

// ShowsBackfilled implements shard.Jobs.
func (j *jobs) ShowsBackfilled(view *storage.View, name string) (bool, error) {
	note, _, err := view.Get(noteKey(shard.ClaimOf(j.ID, view.Bounds()), backfillNotes+name))
	return err == nil && string(note.Body) == BackfillDone, err
}

// noteBackfill writes how a backfill of the shard stands, unless it is done, which it reports.
func (j *jobs) noteBackfill(ctx context.Context, b Backfill, stands string) (done bool, err error) {
	key := noteKey(j.claim(), backfillNotes+b.Name)
	err = j.note(ctx, key, func(v record.Reader) (record.Mutation, error) {
		now, _, err := v.Get(key)
		if done = string(now.Body) == BackfillDone; done || err != nil {
			return record.Mutation{}, err
		}
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: now.Version}},
			Writes: []record.Write{{Key: key, Version: now.Version + 1, Body: []byte(stands)}},
		}, nil
	})
	return done, err
}
