package indexer

import (
	"context"
	"errors"
	"maps"
	"slices"

	"vertebra/cluster/shard/candidates"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// walk tracks the progress of an index rebuild.
type walk struct {
	generation uint32
	next       record.Slot
	progress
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

// walkOn indexes the visible documents of the next few slots, and returns the walk once it is complete. The queue is
// processed concurrently, so later changes are not missed.
func (x *Indexer) walkOn(r *Replica) (ended *walk, more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at, now := r.Visible(), x.config.Clock.Now()
	if r.paused || r.searchable.Load() || at == 0 || at < r.queuedAfter {
		return nil, false, nil
	}
	view, err := r.State.View(at)
	if errors.Is(err, storage.ErrCollected) {
		return nil, false, nil // the visible index is about to advance and wake the loop
	} else if err != nil {
		return nil, false, err
	}
	defer view.Close()
	b := view.Bounds()
	if at < b.Since || b.MergeTarget != 0 {
		return nil, false, nil
	}
	if r.walk == nil || r.walk.generation != b.Generation {
		if err := x.config.Engine().Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(r.ID), Index: at}); err != nil {
			return nil, false, err
		}
		r.walk, r.ahead = &walk{b.Generation, b.Low, progress{now, uint64(b.Low)}}, 0
		r.followed.Store(at)
	}
	var updates []index.Update
	for first := r.walk.next; r.walk.next <= b.High && len(updates) < indexBatchSize; r.walk.next++ {
		some, err := x.Documents(view, r.walk.next)
		if err != nil {
			r.walk.next = first
			return nil, false, err
		}
		updates = append(updates, some...)
	}
	for i := range updates {
		updates[i].Rebuilds = true
	}
	if err := x.config.Engine().Append(updates, index.Position{Shard: uint16(r.ID), Index: r.followed.Load()}); err != nil {
		r.walk = nil
		return nil, false, err
	}
	r.remaining.Store(r.walk.remaining(now, uint64(r.walk.next), uint64(b.High)+1))
	r.walked.Store(int32(r.walk.next - b.Low))
	if r.walk.next > b.High {
		ended = r.walk
	}
	return ended, true, nil
}

// Documents returns the documents that the index should contain for a slot.
func (x *Indexer) Documents(view *storage.View, slot record.Slot) (updates []index.Update, err error) {
	tables := slices.AppendSeq(slices.Collect(maps.Keys(x.config.Profiles)), maps.Keys(x.config.Recalled.Documents))
	slices.Sort(tables)
	for _, table := range tables {
		add := func(key record.Key, document index.Document) {
			u := index.Update{Slot: uint16(slot), ID: candidates.DocumentID(key), Profile: x.Profile(table).Number, Document: document}
			updates = append(updates, u)
		}
		derive := x.config.Recalled.Documents[table]
		if derive == nil {
			for d, err := range view.Documents(table, slot) {
				if err != nil {
					return nil, err
				}
				add(d.Key, d.Content)
			}
			continue
		}
		for found, err := range view.Records(table, slot, slot) {
			if err != nil {
				return nil, err
			}
			if document := derive(found); len(document) > 0 {
				add(found.Key, document)
			}
		}
	}
	return updates, nil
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
	return x.config.Engine().Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(state.ID())})
}
