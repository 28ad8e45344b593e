package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Backfill describes derived data that this release maintains when it writes to a table, but older releases did not.
// Once all nodes are upgraded, each shard's leader creates the data for existing records and stores a completion marker
// in the shard.
type Backfill struct {
	// Name identifies the stored marker and must not change.
	Name string
	// Since is the cluster version from which all nodes maintain the data.
	Since int
	Table record.Table
	// TxnFor returns the transaction that a record needs, or false if it needs none. The transaction may be on any
	// subject and must be idempotent.
	TxnFor func(record.Record) (shard.BatchTxn, bool)
}

// CheckBackfills rejects a backfill whose cluster version this release can never reach.
func (c Config) CheckBackfills() error {
	for _, b := range c.Backfills {
		if b.Since > versions.Newest {
			return fmt.Errorf("cluster: backfill %s is of cluster version %d, and this build knows %d", b.Name, b.Since, versions.Newest)
		}
	}
	return nil
}

// backfillProgress is a replica's progress through one backfill.
type backfillProgress struct {
	// generation is the shard's generation when the scan began. A marker from an earlier generation may have been
	// written too late to be inherited.
	generation uint32
	began      time.Time
	done       bool
	next       record.Slot // next slot to scan
	owed       int         // transactions run so far
}

func (j *jobs) Backfill(ctx context.Context, b Backfill) error {
	walk, generation := j.backfills[b.Name], j.claim().Generation
	low, high := j.Replica.State.Slots()
	if walk == nil || walk.generation != generation {
		// Proposals from older releases precede the marker in the log, so the scan sees them.
		done, err := j.markBackfill(ctx, b, backfillBegun)
		if err != nil {
			return err
		}
		walk = &backfillProgress{generation: generation, began: j.Replica.Clock.Base.Now(), done: done, next: low}
		j.backfills[b.Name] = walk
	}
	if walk.done {
		return nil
	}
	for walk.next <= high {
		err := j.Replica.Host.Workers.Scheduler.Run(ctx, background.Backfill, func(ctx context.Context) error {
			return j.backfillSome(ctx, b, walk, high)
		})
		if err != nil {
			return err
		}
	}
	if _, err := j.markBackfill(ctx, b, BackfillDone); err != nil {
		return err
	}
	walk.done = true
	j.scanEnded(ctx, walk.owed > 0, walk.began, "a shard is backfilled", "backfill", b.Name, "decisions", walk.owed)
	return nil
}

// backfillSome runs the transactions for the next batch of records.
func (j *jobs) backfillSome(ctx context.Context, b Backfill, walk *backfillProgress, high record.Slot) error {
	var asks []shard.BatchTxn
	looked, next, err := j.walk(ctx, b.Table, walk.next, high, func(_ *storage.View, found record.Record) error {
		if ask, owed := b.TxnFor(found); owed {
			asks = append(asks, ask)
		}
		return nil
	})
	for len(asks) > 0 && err == nil {
		some := asks[:min(len(asks), reindexAtOnce)]
		for _, resp := range j.all.UpdateAll(ctx, some) {
			err = errors.Join(err, resp.Err)
		}
		err = errors.Join(err, background.Yield(ctx))
		asks, walk.owed = asks[len(some):], walk.owed+len(some)
	}
	if !j.Replica.Established() {
		return errors.Join(errLeaderChanged, err)
	}
	if err != nil {
		return err
	}
	walk.next = next
	defer background.Waiting(ctx).Done()
	return j.Replica.Host.Workers.Scheduler.WaitBytes(ctx, background.Backfill, looked*lookedBytes, background.NoLimit)
}

// The values of a backfill marker.
const (
	backfillBegun = "begun"
	BackfillDone  = "done"
)

// Backfilled reports whether the named backfill is complete on every data shard.
func (a *Supervisor) Backfilled(ctx context.Context, name string) (bool, error) {
	for _, s := range a.Shards()[1:] {
		key := markerKey(s.Claim(), backfillNotes+name)
		view, err := a.View(ctx, key.Subject, shard.Freshness{})
		if err != nil {
			return false, err
		}
		note, _, err := view.Get(key)
		done := string(note.Body) == BackfillDone
		view.Close()
		if err != nil || !done {
			return false, err
		}
	}
	return true, nil
}

// backfillName identifies the marker of a backfill in one generation of a shard.
type backfillName struct {
	name  string
	claim shard.Claim
}

// BackfilledAt implements shard.Jobs. It caches the marker's key, which takes about one hash for each shard of the cluster
// to derive.
func (j *jobs) BackfilledAt(view *storage.View, name string) (bool, error) {
	of := backfillName{name, shard.ClaimOf(j.Replica.ID, view.Bounds())}
	key, known := j.backfillKeys.Load(of)
	if !known {
		key = markerKey(of.claim, backfillNotes+name)
		j.backfillKeys.Store(of, key)
	}
	note, _, err := view.Get(key.(record.Key))
	return err == nil && string(note.Body) == BackfillDone, err
}

// markBackfill sets a backfill's marker, unless the backfill is already done, in which case it returns true.
func (j *jobs) markBackfill(ctx context.Context, b Backfill, stands string) (done bool, err error) {
	key := markerKey(j.claim(), backfillNotes+b.Name)
	err = j.updateMarker(ctx, key, func(v record.Reader) (record.Mutation, error) {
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
