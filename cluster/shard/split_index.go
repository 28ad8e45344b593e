package shard

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"vertebra/index"
	"vertebra/storage"
)

// The search index knows documents by shard. After a split it has those of both halves under the old number, and building the
// new shard's part takes as long as any rebuild, on all nodes at once. So the new shard borrows the old one's part meanwhile:
// it has every document as it was at the split, the new part has every change since, and both only propose candidates. When the
// new part is built, the old one sheds the documents that it gave away. A shard that absorbs another borrows that one's part in
// the same way, until its own has those documents too.

// generationNote is this node's note of the generation whose slots the shard's part of the search index has, and no others.
const generationNote = "index.generation"

// loan is a lender's part of the search index in a borrower's use.
type loan struct {
	lender, borrower *Replica
	once             sync.Once
}

// end ends the loan; nil is none. broken says that the borrower's own part is not whole yet.
func (l *loan) end(broken bool) {
	if l == nil {
		return
	}
	l.once.Do(func() {
		if broken { // first: a search that finds no loan then finds another epoch
			l.borrower.Searchable.Store(false)
			l.borrower.rebuilding.epoch.Add(1)
		}
		l.borrower.loan.Store(nil)
		l.lender.loan.Store(nil)
		l.lender.Shard.table.notify() // the lender may shed now, or be erased
	})
}

// Borrow begins the part of a replica that a split has just made. It is searched at once if the lender's part has all that
// it had at the split, and else when it is built. lender is nil if it has left the node.
func (r Feeder) Borrow(lender *Replica) {
	if lender == nil || lender.loan.Load() != nil || ShardID(lender.State.Bounds().Gave) != r.ID {
		r.BeginRebuild()
		return
	}
	l := &loan{lender: lender, borrower: r.Replica}
	r.loan.Store(l)
	lender.loan.Store(l) // before the look: what the lender does after it ends the loan
	if !lender.Searchable.Load() || lender.Ctx.Err() != nil || lender.indexed.Load() >= r.State.Bounds().Generation {
		l.end(true)
	}
	r.runBeside(r.Rebuild)
}

// IsSettled reports whether the replica's part of the search index has exactly the documents of its slots.
func (r Feeder) IsSettled(b *storage.Bounds) bool {
	return r.Searchable.Load() && r.loan.Load() == nil && r.indexed.Load() == b.Generation
}

// noteIndexed notes that the search index has, on disk, the documents of a generation's slots and no others.
func (r Feeder) noteIndexed(generation uint32) error {
	if generation == 0 {
		return nil
	}
	r.indexed.Store(generation)
	return r.State.SetLocal(generationNote, binary.AppendUvarint(nil, uint64(generation)))
}

// Shed begins to remove the documents beyond the bounds from the search index, unless that is done or under way, or they are
// lent. The caller knows that no replica will come to borrow them.
func (r Feeder) Shed(b *storage.Bounds) {
	if r.indexed.Load() >= b.Generation || r.loan.Load() != nil || !r.Searchable.Load() || r.rebuilding.running.Load() > 0 {
		return
	}
	r.runBeside(func(ctx context.Context) error {
		// Only what is in bleve is listed, so all up to the split goes there first.
		if err := r.flushIndex(ctx, b.Since); err != nil {
			return err
		}
		var gone []index.Update
		err := r.index.Documents(uint16(r.ID), func(profile uint8, id string) {
			if key, ok := DocumentKey(id); ok && !b.Owns(key.Slot()) {
				gone = append(gone, index.Update{Shard: uint16(r.ID), ID: id, Profile: profile})
			}
		})
		if err != nil {
			return FromIndex(err)
		}
		for some := range slices.Chunk(gone, rebuildQueue/4) {
			r.Feeding.Lock()
			at := r.Fed.Load()
			for i := range some {
				some[i].Index = at
			}
			err := r.index.Append(some)
			r.Feeding.Unlock()
			if err != nil {
				return FromIndex(err)
			}
			if err := r.flushIndex(ctx, at); err != nil {
				return err
			}
			if err := r.Host.Throttle.Take(ctx, len(some)*rebuildBytes/4, Unhurried); err != nil {
				return err
			}
		}
		return r.noteIndexed(b.Generation)
	})
}

// flushIndex returns when the search index has on disk what it was given up to a log index.
func (r Feeder) flushIndex(ctx context.Context, at uint64) error {
	if err := r.Visible.Wait(ctx, at); err != nil {
		return err
	}
	r.index.Advance(uint16(r.ID), r.Visible.Load())
	return FromIndex(r.index.Flush(ctx))
}
