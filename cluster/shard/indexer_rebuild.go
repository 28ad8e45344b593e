package shard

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

// rebuildBytes is the scheduler's charge for indexing a document, which takes about as long as copying a patient's
// records.
const rebuildBytes = 2 << 10

// rebuild performs one step of reindexing a shard from its records. It returns the number of documents indexed and
// whether another step can run now.
func (x *Indexer) rebuild(ctx context.Context, r *Replica) (documents int, more bool, err error) {
	w, documents, more, err := x.walkOn(r)
	if w == nil {
		return documents, more, err
	}
	if err := x.host.Index.Flush(ctx); err != nil {
		return documents, false, FromIndex(err)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if r.indexing.walk != w || r.indexing.paused {
		return documents, !r.indexing.paused, nil
	}
	r.indexing.walk = nil
	r.indexing.walked.Store(0)
	x.host.Log.Info("rebuilt the search index of a shard", "shard", r.ID, "seconds", x.host.Clock.Base.Now().Sub(w.began).Seconds())
	return documents, true, errors.Join(r.State.SetQueueBaseName(x.host.Index.Name(), w.generation), x.updateSearchable(r))
}

// walkOn indexes the visible documents of the next few slots, and returns the walk once it is complete. The queue is
// processed concurrently, so later changes are not missed.
func (x *Indexer) walkOn(r *Replica) (ended *walk, documents int, more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at, now := r.Visible.Load(), x.host.Clock.Base.Now()
	if r.indexing.paused || r.indexing.searchable.Load() || at == 0 || at < r.indexing.queuedAfter {
		return nil, 0, false, nil
	}
	view, err := r.State.View(at)
	if errors.Is(err, storage.ErrCollected) {
		return nil, 0, false, nil // the visible index is about to advance and wake the loop
	} else if err != nil {
		return nil, 0, false, err
	}
	defer view.Close()
	b := view.Bounds()
	if at < b.Since || b.MergeTarget != 0 {
		return nil, 0, false, nil
	}
	if r.indexing.walk == nil || r.indexing.walk.generation != b.Generation {
		if err := x.host.Index.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(r.ID), Index: at}); err != nil {
			return nil, 0, false, FromIndex(err)
		}
		r.indexing.walk, r.indexing.ahead = &walk{b.Generation, b.Low, progress{now, uint64(b.Low)}}, 0
		r.indexing.followed.Store(at)
	}
	var updates []index.Update
	for first := r.indexing.walk.next; r.indexing.walk.next <= b.High && len(updates) < indexBatchSize; r.indexing.walk.next++ {
		some, err := x.Documents(view, r.indexing.walk.next)
		if err != nil {
			r.indexing.walk.next = first
			return nil, 0, false, err
		}
		updates = append(updates, some...)
	}
	for i := range updates {
		updates[i].Rebuilds = true
	}
	if err := x.host.Index.Append(updates, index.Position{Shard: uint16(r.ID), Index: r.indexing.followed.Load()}); err != nil {
		r.indexing.walk = nil
		return nil, 0, false, FromIndex(err)
	}
	r.indexing.remaining.Store(r.indexing.walk.remaining(now, uint64(r.indexing.walk.next), uint64(b.High)+1))
	r.indexing.walked.Store(int32(r.indexing.walk.next - b.Low))
	if r.indexing.walk.next > b.High {
		ended = r.indexing.walk
	}
	return ended, len(updates), true, nil
}

// Documents returns the documents that the index should contain for a slot.
func (x *Indexer) Documents(view *storage.View, slot record.Slot) (updates []index.Update, err error) {
	tables := slices.AppendSeq(slices.Collect(maps.Keys(x.host.Profiles)), maps.Keys(x.host.Workers.Recalled.Documents))
	slices.Sort(tables)
	for _, table := range tables {
		add := func(key record.Key, document index.Document) {
			u := index.Update{Slot: uint16(slot), ID: candidates.DocumentID(key), Profile: x.Profile(table).Number, Document: document}
			updates = append(updates, u)
		}
		derive := x.host.Workers.Recalled.Documents[table]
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
	if r.settings != nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	r.indexing.followed.Store(0)
	r.indexing.walked.Store(0)
	err := x.discard(r.State)
	r.indexing.paused, r.indexing.walk = err == nil, nil
	return errors.Join(err, x.updateSearchable(r))
}

// Resume restarts indexing after Discard, beginning with a rebuild.
func (x *Indexer) Resume(r *Replica) {
	x.mu.Lock()
	defer x.mu.Unlock()
	r.indexing.paused, r.indexing.queuedAfter = r.Ctx.Err() != nil, r.State.AppliedIndex()
	x.wake()
}

// Erase durably removes the documents of a shard that is leaving the node.
func (x *Indexer) Erase(ctx context.Context, state *storage.Shard) error {
	if err := x.discard(state); err != nil {
		return err
	}
	return FromIndex(x.host.Index.Flush(ctx))
}

// discard durably marks the shard as unindexed before it removes the documents, so that a crash cannot leave a partial
// index that appears complete.
func (x *Indexer) discard(state *storage.Shard) error {
	b := state.Bounds()
	err := state.SetQueueBaseName("", b.Generation)
	if err == nil && state.AppliedIndex() > 0 {
		err = x.host.Store.Flush() // state.Flush does nothing if the applied entries are already durable
	}
	if err != nil {
		return err
	}
	return FromIndex(x.host.Index.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(state.ID())}))
}
