package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// rebuildNote says that the search index lacks documents of the shard, until what was
// rebuilt is on disk there.
const rebuildNote = "index.rebuild"

// rebuildSlots is how many slots are read while nothing may be fed to the search index:
// a few milliseconds of a shard with a million people.
const rebuildSlots = 1

// rebuildQueue is how many documents may wait for the search index while a rebuild adds
// to them.
const rebuildQueue = 8000

// rebuild is the making anew of a shard's part of the search index, beside everything
// else that the replica does.
type rebuild struct {
	mu     sync.Mutex
	cancel context.CancelFunc
	over   chan struct{}
	// epoch counts the rebuilds: a search that one began under has to be made again.
	epoch atomic.Uint64
	// running counts the rebuilds and sheddings that are under way.
	running atomic.Int32
}

// Feeder gives a replica's changes to the search index, and has its part there made anew where that is needed.
type Feeder struct{ *Replica }

// BeginRebuild starts the rebuild of a shard that is searched. The replica serves reads
// meanwhile, and others answer searches.
func (r Feeder) BeginRebuild() {
	if r.index == nil {
		return
	}
	r.HideFromSearch()
	r.runBeside(r.Rebuild)
}

// runBeside has work on the search index done beside the replica's, again after a failure, until endRebuild.
func (r Feeder) runBeside(work func(context.Context) error) {
	r.rebuilding.running.Add(1)
	r.rebuilding.mu.Lock()
	defer r.rebuilding.mu.Unlock()
	ctx, cancel := context.WithCancel(r.Ctx)
	over := make(chan struct{})
	r.rebuilding.cancel, r.rebuilding.over = cancel, over
	r.Work.Go(func() {
		defer close(over)
		defer r.rebuilding.running.Add(-1)
		defer cancel()
		for {
			err := work(ctx)
			if err == nil || ctx.Err() != nil {
				return
			}
			r.Host.Log.Error("the search index cannot be rebuilt now", "shard", r.ID, "error", err)
			select {
			case <-r.Clock.Base.After(time.Second):
			case <-ctx.Done():
			}
		}
	})
}

// HideFromSearch has others search the shard, those searches too that have begun here.
func (r Feeder) HideFromSearch() {
	r.Searchable.Store(false)
	r.rebuilding.epoch.Add(1)
	r.loan.Load().end(true)
}

// endRebuild stops a rebuild that is under way: the state is about to be another one.
func (r Feeder) endRebuild() {
	r.rebuilding.mu.Lock()
	cancel, over := r.rebuilding.cancel, r.rebuilding.over
	r.rebuilding.mu.Unlock()
	if cancel != nil {
		cancel()
		<-over
	}
}

// Rebuild indexes the shard from its state, some slots at a time.
func (r Feeder) Rebuild(ctx context.Context) error {
	began := r.Clock.Base.Now()
	borrowed := r.loan.Load()
	if borrowed == nil || borrowed.borrower != r.Replica { // a borrower's part lacks only what it borrows, and is being searched
		borrowed = nil
		r.HideFromSearch()
		if err := r.index.Reset(ctx, uint16(r.ID)); err != nil {
			return FromIndex(err)
		}
	}
	bounds := r.State.Bounds()
	low, high := bounds.Low, bounds.High
	if borrowed != nil && ShardID(bounds.Took) == borrowed.lender.ID {
		low, high = borrowed.lender.State.Slots()
	}
	at := r.Fed.Load()
	for slot := low; slot <= high; slot += rebuildSlots {
		// Most of the index's queue is left to writes, which would be refused if it were full.
		for r.index.Lag().Queued > rebuildQueue {
			select {
			case <-r.Clock.Base.After(searchablePoll):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		fed, documents, err := r.reindexSlots(ctx, slot, min(slot+rebuildSlots-1, high))
		if err != nil {
			return err
		}
		at = fed
		// Others search the shard meanwhile.
		if err := r.Host.Throttle.Take(ctx, documents*rebuildBytes, Unhurried); err != nil {
			return err
		}
		// Nobody else may: in a shard that nobody writes to V does not rise.
		r.index.Advance(uint16(r.ID), r.Visible.Load())
	}
	// Until then it may have the next document of a record, and not the one that is visible.
	if err := r.Visible.Wait(ctx, at); err != nil {
		return err
	}
	if r.State.Bounds().Generation != bounds.Generation {
		r.HideFromSearch()
		return errors.New("the shard was split or merged meanwhile")
	}
	r.indexed.Store(bounds.Generation) // first: from now on the part has nothing to lend of an earlier split
	borrowed.end(false)
	r.Searchable.Store(true)
	// The note goes when all of it is on disk, and not when the search index says that it has
	// come to some position: a batch in between has that of the whole.
	if err := r.flushIndex(ctx, at); err != nil {
		return err
	}
	if err := r.noteIndexed(bounds.Generation); err != nil {
		return err
	}
	if err := errors.Join(r.State.SetLocal(rebuildNote, nil), r.State.SetLocal(storage.AbsorbedNote, nil)); err != nil {
		return err
	}
	r.Host.Log.Info("the search index of a shard is rebuilt", "shard", r.ID, "index", at, "seconds", r.Clock.Base.Now().Sub(began).Seconds())
	return nil
}

// rebuildBytes is what indexing a document counts for: it takes about as long as
// copying a person's records.
const rebuildBytes = 2 << 10

// reindexSlots gives the documents of some slots to the search index as they are at what
// it was fed last. Nothing is fed meanwhile: an older state of a document must not come
// behind a newer one.
func (r Feeder) reindexSlots(ctx context.Context, low, high record.Slot) (at uint64, documents int, err error) {
	for {
		at, documents, err = r.reindexOnce(low, high)
		if !errors.Is(err, storage.ErrCollected) {
			return at, documents, err
		}
		// A batch that is being applied collects past what was fed: it will be fed in a moment.
		select {
		case <-r.Clock.Base.After(time.Millisecond):
		case <-ctx.Done():
			return 0, 0, ctx.Err()
		}
	}
}

func (r Feeder) reindexOnce(low, high record.Slot) (at uint64, documents int, err error) {
	r.Feeding.Lock()
	defer r.Feeding.Unlock()
	at = r.Fed.Load()
	view, err := r.State.View(at)
	if err != nil {
		return 0, 0, err
	}
	defer view.Close()
	var updates []index.Update
	for table, profile := range r.Host.Profiles {
		for found, err := range view.Records(table, low, high) {
			if err != nil {
				return 0, 0, err
			}
			document, err := view.Document(found.Key)
			if err != nil {
				return 0, 0, err
			}
			if len(document) > 0 {
				updates = append(updates, index.Update{
					Shard: uint16(r.ID), Index: at, ID: DocumentID(found.Key), Profile: profile.Number, Document: document,
				})
			}
		}
	}
	return at, len(updates), FromIndex(r.index.Append(updates))
}

// Persisted is told that the search index has everything up to an index on disk.
func (r Feeder) Persisted(upTo uint64) error {
	r.life.RLock()
	defer r.life.RUnlock()
	if r.Ctx.Err() != nil {
		return nil // it is of a replica that was here before
	}
	// The note is written first: should only it survive a crash, the index is asked for more than it needs to give.
	if err := r.State.SetLocal(droppedNote, binary.AppendUvarint(nil, upTo)); err != nil {
		return err
	}
	return r.State.DropQueue(upTo)
}

// searchablePoll is how often a node without peers looks whether its index is there again.
const searchablePoll = 20 * time.Millisecond

// awaitSearchable returns when the search index has the shard.
func (r Feeder) awaitSearchable(ctx context.Context) error {
	for !r.Searchable.Load() && r.index != nil {
		select {
		case <-r.Clock.Base.After(searchablePoll):
		case <-ctx.Done():
			return Retry(ErrUnavailable, time.Second)
		}
	}
	return nil
}
