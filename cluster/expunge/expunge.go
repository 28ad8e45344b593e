package expunge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage"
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

// Worker runs the passes of one node, on one goroutine, and is its [shard.Expunger].
type Worker struct {
	router *requests.Router
	host   *shard.Host
	key    record.Key
	// hasCopies reports whether the node keeps copies of its store.
	hasCopies func() (bool, error)
	copies    copies
	// progress is what the control group was last known to have. A copy may have lowered it since.
	progress record.ExpungeProgress
}

// batch describes the erasures of one pass.
type batch struct {
	// index is the highest of their log indexes, and latest the latest of their times.
	index  uint64
	latest time.Time
	// rewritten is set if the erasures have left all files but the copies of the store.
	rewritten bool
}

// New returns the worker of the node with the given ID. hasCopies reports whether the node keeps copies of its store.
func New(router *requests.Router, node string, hasCopies func() (bool, error)) *Worker {
	return &Worker{
		router: router, host: router.Host, key: record.ExpungeProgressKey(node), hasCopies: hasCopies,
		copies: copies{limits: map[base.ShardID]uint64{}},
	}
}

// Run runs the passes until ctx is done.
func (w *Worker) Run(ctx context.Context) {
	for w.sleep(ctx, checkEvery) {
		w.runRound(ctx)
	}
}

// runRound runs a pass if any erasures are due.
func (w *Worker) runRound(ctx context.Context) {
	ctx, r := w.copies.beginRound(ctx)
	defer w.copies.endRound(r)
	due, err := w.nextBatch(ctx)
	if err != nil {
		if ctx.Err() == nil {
			w.host.Log.Info("cannot read the register of erasures yet", "error", err)
		}
		return
	}
	if due.index == 0 {
		return
	}
	if due.index > r.limit {
		w.waitFor(ctx, fmt.Sprintf("its copy from another node (shard %d)", r.limitedBy))
		return
	}
	w.copies.choose(r, due.index)
	if err := w.pass(ctx, due); err != nil && ctx.Err() == nil {
		w.host.Log.Warn("cannot remove erased people from this node's files; will retry", "error", err)
		w.waitFor(ctx, "a retry after an error, which its log shows")
		w.sleep(ctx, retryAfter)
	}
}

func (w *Worker) sleep(ctx context.Context, d time.Duration) bool {
	return pacing.SleepOn(ctx, w.host.Clock.Base, d) && ctx.Err() == nil
}

// nextBatch reads the node's progress from its replica of the control group, and returns the erasures that are due.
func (w *Worker) nextBatch(ctx context.Context) (batch, error) {
	control := w.router.ShardByID(0).Serving()
	if control == nil {
		return batch{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	view, err := requests.LocalView(ctx, control)
	if err != nil {
		return batch{}, err
	}
	defer view.Close()
	var sweep struct{ Done uint64 }
	w.progress = record.ExpungeProgress{}
	err = errors.Join(readJSON(view, record.ErasureSweepKey(), &sweep), readJSON(view, w.key, &w.progress))
	if err != nil {
		return batch{}, err
	}
	if sweep.Done == 0 {
		return batch{}, nil
	}
	last, err := w.checkProgress(ctx)
	if err != nil {
		return batch{}, err
	}
	if sweep.Done <= w.progress.Index {
		return batch{}, nil
	}
	if !last.Done && last.ID > w.progress.Index { // later erasures would make the interrupted rewrite start again
		due, err := dueErasures(view, w.progress.Index, min(last.ID, sweep.Done), w.host.Clock.Now())
		if due.index == last.ID {
			return due, err
		}
	}
	due, err := dueErasures(view, w.progress.Index, sweep.Done, w.host.Clock.Now())
	due.rewritten = last.Done && last.ID == due.index
	return due, err
}

// checkProgress returns the store's latest rewrite. It first discards all progress if that may not apply to the files
// that the node has now.
func (w *Worker) checkProgress(ctx context.Context) (storage.RewriteProgress, error) {
	last, lastErr := w.host.Store.LastRewrite()
	hasCopies, copiesErr := w.hasCopies()
	if err := errors.Join(lastErr, copiesErr); err != nil {
		return last, err
	}
	if last.ID == 0 && w.progress.Index == 0 {
		return last, nil
	}
	// A pass that left no record in the store, as in release 0.6, may have overlooked the copies.
	overlooked := hasCopies && last.ID == 0
	replayed := slices.ContainsFunc(w.router.Shards(), func(s *shard.Shard) bool { return w.hasReplayedLog(s.Local()) })
	if w.progress.Server == w.host.Server && !overlooked && !replayed {
		return last, nil
	}
	if err := w.host.Store.ForgetRewrite(ctx); err != nil {
		return last, err
	}
	return storage.RewriteProgress{}, w.report(ctx, 0, "")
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
func (w *Worker) pass(ctx context.Context, due batch) error {
	if !due.rewritten {
		if err := w.rewrite(ctx, due); err != nil {
			return err
		}
	}
	hasCopies, err := w.hasCopies()
	if err != nil {
		return err
	}
	if hasCopies {
		w.waitFor(ctx, "an operator to delete damaged/ in its data directory")
		return nil
	}
	for w.report(ctx, due.index, "") != nil {
		if !w.sleep(ctx, checkEvery) {
			return ctx.Err()
		}
	}
	w.host.Log.Info("removed erased people from this node's files", "erased_until", due.latest)
	return nil
}

// rewrite performs steps 1 to 4.
func (w *Worker) rewrite(ctx context.Context, due batch) error {
	marks := map[*shard.Replica]uint64{}
	for obstacle := w.prepare(ctx, due, marks); obstacle != ""; obstacle = w.prepare(ctx, due, marks) {
		w.waitFor(ctx, obstacle)
		if !w.sleep(ctx, checkEvery) {
			return ctx.Err()
		}
	}
	if err := w.copies.discardAbandoned(w.host.Store); err != nil {
		return err
	}
	w.waitFor(ctx, "the rewrite of its search index")
	if err := w.host.Workers.Indexer.Sync(ctx); err != nil {
		return shard.FromIndex(err)
	}
	if err := w.host.Index.Rewrite(ctx); err != nil {
		return err
	}
	w.waitFor(ctx, "the rewrite of its store")
	return w.host.Store.Rewrite(ctx, due.index)
}

// waitFor reports what the pass is waiting for. The pass does not depend on the report.
func (w *Worker) waitFor(ctx context.Context, what string) { _ = w.report(ctx, w.progress.Index, what) }

// report stores the node's progress, if it has changed. Only an index above the last known one can raise it.
func (w *Worker) report(ctx context.Context, index uint64, waitsFor string) error {
	next := record.ExpungeProgress{Server: w.host.Server, Index: index, WaitsFor: waitsFor}
	if next == w.progress {
		return nil
	}
	raises := index > w.progress.Index
	err := w.update(ctx, func(stored record.ExpungeProgress) (record.ExpungeProgress, bool) {
		if !raises {
			next.Index = min(index, stored.Index)
		}
		return next, true
	})
	if err == nil {
		w.progress = next
	}
	return err
}
