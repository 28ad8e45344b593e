package indexer

import (
	"context"
	"errors"
	"sync"
	"time"

	"vertebra/cluster/background"
	"vertebra/index/engine"
	"vertebra/storage"
	"vertebra/storage/record"
)

const (
	// idleStepRecords is the number of records that a cursor reads in a step while no requests arrive.
	idleStepRecords = 1024
	// maxCursors keeps the documents of a step within the third of maxWaiting that the loop leaves free.
	maxCursors = maxWaiting / 3 / idleStepRecords
)

// lane is one cursor's part of a step. It advances a copy of the stored cursor, because the step may be discarded.
type lane struct {
	view    *storage.View
	stored  *cursor
	cursor  cursor
	updates []engine.Update
	err     error
}

// rebuild performs one step of reindexing a shard from its records. It reports whether another step can run now.
func (x *Indexer) rebuild(ctx context.Context, r *Replica) (more bool, err error) {
	w, more, err := x.walkOn(r)
	if w == nil {
		return more, err
	}
	if err := x.config.Engine().Flush(ctx); err != nil {
		return false, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if r.walk != w || r.paused {
		return !r.paused, nil
	}
	r.walk = nil
	r.walked.Store(0)
	x.config.Log.Info("rebuilt the search index of a shard", "shard", r.ID, "seconds", x.config.Clock.Now().Sub(w.began).Seconds())
	return true, errors.Join(r.State.SetQueueBaseName(x.config.Engine().Name(), w.generation), x.UpdateSearchable(r))
}

// walkOn performs one step of a walk, and returns the walk once it is complete. The queue is processed between the
// steps, so later changes are not missed.
func (x *Indexer) walkOn(r *Replica) (ended *walk, more bool, err error) {
	w, lanes, err := x.beginStep(r)
	if w == nil {
		return nil, false, err
	}
	x.readLanes(lanes)
	return x.endStep(r, w, lanes)
}

// beginStep opens a view for each cursor that advances in the next step, and suspends the replica's queue. It returns
// no walk if no step can run now.
func (x *Indexer) beginStep(r *Replica) (_ *walk, lanes []*lane, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at := r.Visible()
	if r.paused || r.stepping || r.searchable.Load() || at == 0 || at < r.queuedAfter {
		return nil, nil, nil
	}
	b := r.State.Bounds()
	if at < b.Since || b.MergeTarget != 0 {
		return nil, nil, nil
	}
	if r.walk == nil || r.walk.generation != b.Generation {
		position := engine.Position{Shard: uint16(r.ID), Index: at}
		if err := x.config.Engine().Wipe(uint16(b.Low), uint16(b.High), position); err != nil {
			return nil, nil, err
		}
		r.walk, r.ahead = newWalk(b, min(x.config.Scheduler.Cores(), maxCursors), x.config.Clock.Now()), 0
		r.followed.Store(at)
	}
	for _, c := range r.walk.unfinished(x.config.Scheduler.UsableCores()) {
		view, err := r.State.View(at)
		if err != nil {
			for _, l := range lanes {
				l.view.Close()
			}
			if errors.Is(err, record.ErrCollected) {
				return nil, nil, nil // the visible index is about to advance and wake the loop
			}
			return nil, nil, err
		}
		lanes = append(lanes, &lane{view: view, stored: c, cursor: *c})
	}
	r.stepping = true
	return r.walk, lanes, nil
}

// readLanes reads each lane's next documents on a goroutine of its own, and closes the views.
func (x *Indexer) readLanes(lanes []*lane) {
	limit := idleStepRecords
	if x.config.Scheduler.Pacing() {
		limit = indexBatchSize
	}
	var reading sync.WaitGroup
	for i, l := range lanes {
		reading.Go(func() {
			defer l.view.Close()
			began := time.Now()
			l.updates, l.err = x.advance(l.view, &l.cursor, limit)
			if i > 0 { // the loop pays for the step's elapsed time, which covers one lane
				x.config.Scheduler.Charge(background.Index, time.Since(began))
			}
		})
	}
	reading.Wait()
}

// endStep gives the lanes' documents to the engine and resumes the replica's queue.
func (x *Indexer) endStep(r *Replica, w *walk, lanes []*lane) (ended *walk, more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	r.stepping = false
	// After a split or a merge, another replica's queue may already have given the engine newer versions.
	b := r.State.Bounds()
	if r.walk != w || r.paused || b.Generation != w.generation || b.MergeTarget != 0 {
		return nil, !r.paused, nil
	}
	for _, l := range lanes {
		if l.err != nil {
			return nil, false, l.err
		}
		for i := range l.updates {
			l.updates[i].Rebuilds = true
		}
		position := engine.Position{Shard: uint16(r.ID), Index: r.followed.Load()}
		if err := x.config.Engine().Append(l.updates, position); err != nil {
			r.walk = nil
			return nil, false, err
		}
		*l.stored = l.cursor
	}
	walked := w.slots - w.slotsLeft()
	r.remaining.Store(w.remaining(x.config.Clock.Now(), uint64(walked), uint64(w.slots)))
	r.walked.Store(int32(walked))
	if walked == w.slots {
		ended = w
	}
	return ended, true, nil
}

// Discard removes a replica's documents and pauses its indexing until Resume. Call it before replacing the replica's
// state.
func (x *Indexer) Discard(r *Replica) error {
	if !r.isOpened() {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	r.followed.Store(0)
	r.walked.Store(0)
	err := x.discard(r.State)
	r.paused, r.walk = err == nil, nil
	return errors.Join(err, x.UpdateSearchable(r))
}

// Resume restarts indexing after Discard, beginning with a rebuild.
func (x *Indexer) Resume(r *Replica) {
	if !r.isOpened() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	r.paused, r.queuedAfter = r.Ctx.Err() != nil, r.State.AppliedIndex()
	x.Wake()
}

// Erase durably removes the documents of a shard that is leaving the node.
func (x *Indexer) Erase(ctx context.Context, state *storage.Shard) error {
	if err := x.discard(state); err != nil {
		return err
	}
	return x.config.Engine().Flush(ctx)
}

// discard durably marks the shard as unindexed before it removes the documents, so that a crash cannot leave a partial
// index that appears complete.
func (x *Indexer) discard(state *storage.Shard) error {
	b := state.Bounds()
	err := state.SetQueueBaseName("", b.Generation)
	if err == nil && state.AppliedIndex() > 0 {
		err = x.config.Store().Flush() // state.Flush does nothing if the applied entries are already durable
	}
	if err != nil {
		return err
	}
	return x.config.Engine().Wipe(uint16(b.Low), uint16(b.High), engine.Position{Shard: uint16(state.ID())})
}
