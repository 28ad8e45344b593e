package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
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
	// If set, Since is the cluster version from which all nodes maintain the data. It is needed only while a release
	// without the backfill can connect.
	Since int
	Table record.Table
	// TxnFor returns the transaction that a record needs, or false if it needs none. The transaction may be on any
	// subject and must be idempotent. The backfills of a table share one scan: TxnFor may see a record from before the
	// transactions of the backfills that precede it, but its own transaction runs after theirs.
	TxnFor func(record.Record) (base.BatchTxn, bool)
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
	Backfill
	// generation is the shard's generation when the scan began. A marker from an earlier generation may have been
	// written too late to be inherited.
	generation uint32
	began      time.Time
	done       bool
	next       record.Slot // next slot to scan
	owed       int         // transactions run so far
}

// Backfill completes the backfills that the shard lacks, with one scan of each table. If a transaction fails, only its
// own backfill stops. The next call resumes that one.
func (j *jobs) Backfill(ctx context.Context, backfills ...Backfill) error {
	var tables []record.Table
	lacking := map[record.Table][]*backfillProgress{}
	for _, b := range backfills {
		progress, err := j.beginBackfill(ctx, b)
		if err != nil {
			return err
		}
		if progress.done {
			continue
		}
		if lacking[b.Table] == nil {
			tables = append(tables, b.Table)
		}
		lacking[b.Table] = append(lacking[b.Table], progress)
	}
	var failed error
	for _, table := range tables {
		failed = errors.Join(failed, j.backfillTable(ctx, table, lacking[table]))
	}
	return failed
}

// beginBackfill returns the progress of a backfill in the shard's current generation.
func (j *jobs) beginBackfill(ctx context.Context, b Backfill) (*backfillProgress, error) {
	generation := j.claim().Generation
	if progress := j.backfills[b.Name]; progress != nil && progress.generation == generation {
		return progress, nil
	}
	low, _ := j.Replica.State.Slots()
	// Proposals from older releases precede the marker in the log, so the scan sees them.
	done, err := j.markBackfill(ctx, b, backfillBegun)
	if err != nil {
		return nil, err
	}
	j.backfills[b.Name] = &backfillProgress{
		Backfill: b, generation: generation, began: j.Replica.Clock.Base.Now(), done: done, next: low,
	}
	return j.backfills[b.Name], nil
}

// tableScan is one pass over a table for several backfills.
type tableScan struct {
	table      record.Table
	next, high record.Slot
	// running holds the backfills that have not failed, in their configured order, and failed the errors of the others.
	running []*backfillProgress
	failed  error
	records int // records read so far
}

// backfillTable scans a table for some of its backfills, and marks those that reach its end as done.
func (j *jobs) backfillTable(ctx context.Context, table record.Table, backfills []*backfillProgress) error {
	_, high := j.Replica.State.Slots()
	scan := &tableScan{table: table, next: high + 1, high: high, running: backfills}
	for _, b := range backfills {
		scan.next = min(scan.next, b.next)
	}
	for scan.next <= high && len(scan.running) > 0 {
		err := j.Replica.Host.Workers.Scheduler.Run(ctx, background.Backfill, func(ctx context.Context) error {
			return j.backfillSome(ctx, scan)
		})
		if err != nil {
			return errors.Join(scan.failed, err)
		}
	}
	j.Replica.Host.Log.Debug("scanned a table for backfills", "shard", j.Replica.ID, "table", table, "records", scan.records)
	for _, b := range scan.running {
		if b.generation != j.claim().Generation {
			continue // a split or merge has changed the slots, so the next call begins again
		}
		if _, err := j.markBackfill(ctx, b.Backfill, BackfillDone); err != nil {
			return errors.Join(scan.failed, err)
		}
		b.done = true
		j.scanEnded(ctx, b.owed > 0, b.began, "a shard is backfilled", "backfill", b.Name, "decisions", b.owed)
	}
	return scan.failed
}

// backfillSome reads the next batch of records, and runs the transactions of each backfill in turn.
func (j *jobs) backfillSome(ctx context.Context, scan *tableScan) error {
	txns := make([][]base.BatchTxn, len(scan.running))
	looked, next, err := j.walk(ctx, scan.table, scan.next, scan.high, func(_ *storage.View, found record.Record) error {
		slot := found.Key.Slot()
		for i, b := range scan.running {
			if slot < b.next {
				continue // an earlier scan got further with this backfill than with another
			}
			if txn, owed := b.TxnFor(found); owed {
				txns[i] = append(txns[i], txn)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	var running []*backfillProgress
	for i, b := range scan.running {
		err := j.runInBatches(ctx, txns[i])
		if !j.Replica.Established() {
			return errors.Join(errLeaderChanged, err)
		}
		b.owed += len(txns[i])
		if err != nil {
			scan.failed = errors.Join(scan.failed, fmt.Errorf("backfill %s: %w", b.Name, err))
			continue
		}
		b.next = max(b.next, next)
		running = append(running, b)
	}
	scan.running, scan.next = running, next
	scan.records += looked
	defer background.Waiting(ctx).Done()
	return j.Replica.Host.Workers.Scheduler.WaitBytes(ctx, background.Backfill, looked*lookedBytes, background.NoLimit)
}

// runInBatches runs transactions, and stops after the first batch in which one fails.
func (j *jobs) runInBatches(ctx context.Context, txns []base.BatchTxn) error {
	for batch := range slices.Chunk(txns, reindexAtOnce) {
		var err error
		for _, result := range j.all.UpdateAll(ctx, batch) {
			err = errors.Join(err, result.Err)
		}
		if err != nil {
			return err
		}
		if err := background.Yield(ctx); err != nil {
			return err
		}
	}
	return nil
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
		view, err := a.View(ctx, key.Subject, base.Freshness{})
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
