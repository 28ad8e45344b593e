package shard

import (
	"context"
	"errors"
	"maps"
	"slices"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// walk is how far the rebuild of a shard's documents has come.
type walk struct {
	generation uint32
	next       record.Slot
	progress
}

// rebuildBytes is what indexing a document counts for with the node's throttle: it takes about as long as copying a person's records.
const rebuildBytes = 2 << 10

// rebuild takes the next step of indexing a shard from its state. It returns how many documents that was, and whether there is
// a next step that can be taken now.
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
	if r.walk != w || r.paused {
		return documents, !r.paused, nil
	}
	r.walk = nil
	x.host.Log.Info("the search index of a shard is rebuilt", "shard", r.ID, "seconds", x.host.Clock.Base.Now().Sub(w.began).Seconds())
	return documents, true, errors.Join(r.State.SetQueueContinues(x.host.Index.Name(), w.generation), x.recall(r))
}

// walkOn gives the engine the documents of the next slots as they are visible. It returns the walk when that has come to its end.
// The queue is followed meanwhile, so a record that changes later is given again.
func (x *Indexer) walkOn(r *Replica) (ended *walk, documents int, more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at, now := r.Visible.Load(), x.host.Clock.Base.Now()
	if r.paused || r.Searchable.Load() || at == 0 {
		return nil, 0, false, nil
	}
	view, err := r.State.View(at)
	if errors.Is(err, storage.ErrCollected) {
		return nil, 0, false, nil // V is about to rise, which wakes the loop
	} else if err != nil {
		return nil, 0, false, err
	}
	defer view.Close()
	b := view.Bounds()
	if at < b.Since || b.Into != 0 {
		return nil, 0, false, nil
	}
	if r.walk == nil || r.walk.generation != b.Generation {
		if err := x.host.Index.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(r.ID), Index: at}); err != nil {
			return nil, 0, false, FromIndex(err)
		}
		r.walk, r.ahead = &walk{b.Generation, b.Low, progress{now, uint64(b.Low)}}, 0
		r.followed.Store(at)
	}
	var updates []index.Update
	for first := r.walk.next; r.walk.next <= b.High && len(updates) < portion; r.walk.next++ {
		some, err := x.Documents(view, r.walk.next)
		if err != nil {
			r.walk.next = first
			return nil, 0, false, err
		}
		updates = append(updates, some...)
	}
	if err := x.host.Index.Append(updates, index.Position{Shard: uint16(r.ID), Index: r.followed.Load()}); err != nil {
		r.walk = nil
		return nil, 0, false, FromIndex(err)
	}
	r.remaining.Store(r.walk.remaining(now, uint64(r.walk.next), uint64(b.High)+1))
	if r.walk.next > b.High {
		ended = r.walk
	}
	return ended, len(updates), true, nil
}

// Documents returns what the index ought to have of a slot.
func (x *Indexer) Documents(view *storage.View, slot record.Slot) (updates []index.Update, err error) {
	tables := slices.AppendSeq(slices.Collect(maps.Keys(x.host.Profiles)), maps.Keys(x.host.Recalled.Documents))
	slices.Sort(tables)
	for _, table := range tables {
		made := x.host.Recalled.Documents[table]
		for found, err := range view.Records(table, slot, slot) {
			var document index.Document
			if err == nil && made != nil {
				document = made(found)
			} else if err == nil {
				document, err = view.Document(found.Key)
			}
			if err != nil {
				return nil, err
			}
			if len(document) > 0 {
				updates = append(updates, index.Update{Slot: uint16(slot), ID: DocumentID(found.Key), Profile: x.Profile(table).Number, Document: document})
			}
		}
	}
	return updates, nil
}

// Discard removes a replica's documents, and leaves the replica alone until Resume: its state is about to be another one.
func (x *Indexer) Discard(r *Replica) error {
	if r.settings != nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	r.followed.Store(0)
	err := x.discard(r.State)
	r.paused, r.walk = err == nil, nil
	return errors.Join(err, x.recall(r))
}

// Resume has the shard indexed anew.
func (x *Indexer) Resume(r *Replica) {
	x.mu.Lock()
	defer x.mu.Unlock()
	r.paused = r.Ctx.Err() != nil
	x.wake()
}

// Erase removes the documents of a state that is about to leave the node, and returns when that is on disk.
func (x *Indexer) Erase(ctx context.Context, state *storage.Shard) error {
	if err := x.discard(state); err != nil {
		return err
	}
	return FromIndex(x.host.Index.Flush(ctx))
}

// discard makes the note durable before any document goes: a crash must not leave a shard that seems to be indexed.
func (x *Indexer) discard(state *storage.Shard) error {
	b := state.Bounds()
	if err := errors.Join(state.SetQueueContinues("", b.Generation), state.Flush()); err != nil {
		return err
	}
	return FromIndex(x.host.Index.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(state.ID())}))
}
