package expunge

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

const (
	// checkEvery is how often a node looks for erasures, and whether a wait has ended.
	checkEvery = 15 * time.Second
	// retryAfter is the pause after a failed rewrite, which is expensive to repeat.
	retryAfter = 10 * time.Minute
	// controlTimeout limits a read or write of the control group.
	controlTimeout = 5 * time.Second
)

// worker runs the passes of one node, on one goroutine.
type worker struct {
	table *shard.Table
	host  *shard.Host
	key   record.Key
	// progress is what the control group is known to have.
	progress record.ExpungeProgress
}

// batch describes the erasures of one pass.
type batch struct {
	// index is the highest of their log indexes, and latest the latest of their times.
	index  uint64
	latest time.Time
}

// Run runs the passes of the node with the given ID until ctx is done.
func Run(ctx context.Context, table *shard.Table, node string) {
	w := &worker{table: table, host: table.Host, key: record.ExpungeProgressKey(node)}
	for w.sleep(ctx, checkEvery) {
		due, err := w.nextBatch(ctx)
		if err != nil && ctx.Err() == nil {
			w.host.Log.Info("cannot read the register of erasures yet", "error", err)
		}
		if err != nil || due.index == 0 {
			continue
		}
		if err := w.pass(ctx, due); err != nil && ctx.Err() == nil {
			w.host.Log.Warn("cannot remove erased people from this node's files; will retry", "error", err)
			w.waitFor(ctx, "a retry after an error, which its log shows")
			w.sleep(ctx, retryAfter)
		}
	}
}

func (w *worker) sleep(ctx context.Context, d time.Duration) bool {
	return pacing.SleepOn(ctx, w.host.Clock.Base, d) && ctx.Err() == nil
}

// nextBatch reads the node's progress from its replica of the control group, and returns the erasures that are due.
func (w *worker) nextBatch(ctx context.Context) (batch, error) {
	control := w.table.ShardByID(0).Serving()
	if control == nil {
		return batch{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	view, err := control.View(ctx)
	if err != nil {
		return batch{}, err
	}
	defer view.Close()
	var sweep struct{ Done uint64 }
	w.progress = record.ExpungeProgress{}
	err = errors.Join(readJSON(view, record.ErasureSweepKey(), &sweep), readJSON(view, w.key, &w.progress))
	if err == nil && w.progress.Index > 0 && (w.progress.Server != w.host.Server || w.hasReplayedLog()) {
		err = w.report(ctx, 0, "")
	}
	if err != nil || sweep.Done <= w.progress.Index {
		return batch{}, err
	}
	return dueErasures(view, w.progress.Index, sweep.Done, w.host.Clock.Now())
}

func readJSON(r record.Reader, key record.Key, into any) error {
	rec, found, err := r.Get(key)
	if err != nil || !found {
		return err
	}
	return json.Unmarshal(rec.Body, into)
}

// dueErasures returns the erasures with log indexes in (after, swept], up to the first that is not due.
func dueErasures(r record.Reader, after, swept uint64, now time.Time) (due batch, _ error) {
	all, err := record.ReadErasures(r)
	for _, e := range all {
		if e.Index <= after {
			continue
		}
		if e.Index > swept || now.Before(e.ExpungeFrom()) {
			break
		}
		due.index = e.Index
		if e.Time.After(due.latest) {
			due.latest = e.Time
		}
	}
	return due, err
}

// pass removes a batch of erasures from the node's files.
func (w *worker) pass(ctx context.Context, due batch) error {
	marks := map[*shard.Replica]uint64{}
	for obstacle := w.prepare(ctx, due, marks); obstacle != ""; obstacle = w.prepare(ctx, due, marks) {
		w.waitFor(ctx, obstacle)
		if !w.sleep(ctx, checkEvery) {
			return ctx.Err()
		}
	}
	w.waitFor(ctx, "the rewrite of its search index")
	if err := w.host.Workers.Indexer.Sync(ctx); err != nil {
		return err
	}
	if err := w.host.Index.Rewrite(ctx); err != nil {
		return err
	}
	w.waitFor(ctx, "the rewrite of its store")
	if err := w.host.Store.Rewrite(ctx); err != nil {
		return err
	}
	for w.report(ctx, due.index, "") != nil {
		if !w.sleep(ctx, checkEvery) {
			return ctx.Err()
		}
	}
	w.host.Log.Info("removed erased people from this node's files", "erased_until", due.latest)
	return nil
}

// waitFor reports what the pass is waiting for. The pass does not depend on the report.
func (w *worker) waitFor(ctx context.Context, what string) { _ = w.report(ctx, w.progress.Index, what) }

// report stores the node's progress, if it has changed.
func (w *worker) report(ctx context.Context, index uint64, waitsFor string) error {
	next := record.ExpungeProgress{Server: w.host.Server, Index: index, WaitsFor: waitsFor}
	body, err := json.Marshal(next)
	if err != nil || next == w.progress {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	_, err = w.table.Update(ctx, w.key.Subject, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
		old, _, err := r.Get(w.key)
		return record.Mutation{
			Reads:  []record.Read{{Key: w.key, Version: old.Version}},
			Writes: []record.Write{{Key: w.key, Version: old.Version + 1, Body: body}},
		}, err
	})
	if err == nil {
		w.progress = next
	}
	return err
}
