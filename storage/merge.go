package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// A merge gives all slots of a shard to its neighbour. Records stay where they are:
//
//  1. KindFreeze, in the log of the shard that ends: it refuses every later command, so all replicas stop in the same state
//  2. KindAbsorb, in the neighbour's log and at a higher index: one batch widens the neighbour and removes the frozen shard's
//     bookkeeping. The postings, notes and events under the frozen shard's number are the neighbour's from here on
//  3. KindSort, repeated: these are folded in under the neighbour's own number. A posting is in one of the two places at any
//     moment, and views read both. Collection waits, since it takes a record's notes in their order
//
// Step 2 is the one command that depends on another shard's state. Where the store lacks that, nothing is applied, and the
// replica needs a copy from behind the merge.

// ErrNoNeighbour: an entry absorbs a shard that this store does not have in its frozen state. The entry is not applied.
var ErrNoNeighbour = errors.New("storage: the shard that is absorbed is not here")

// originShift: a note or an event that is folded in keeps its log index, and gets the number of the shard whose log that is
// above its ordinal. So no two of them have the same key.
const originShift = 21

// EventOrigin cuts the ordinal of an event. The shard is 0 unless a merge has brought the event from that shard's log.
func EventOrigin(ordinal int) (ShardID, int) {
	return ShardID(ordinal >> originShift), ordinal & (1<<originShift - 1)
}

// foldedSpaces are those that a shard takes over from one that it absorbs, in key order.
func foldedSpaces() []byte { return []byte{spaceEvent, spaceGarbage, spacePosting, spaceExpiry} }

// Absorption returns the merge that an entry makes unless it is refused.
func (e *Entry) Absorption() (record.Merge, bool) {
	for i := range e.Commands {
		if e.Commands[i].Kind == record.KindAbsorb {
			return e.Commands[i].Merge, true
		}
	}
	return record.Merge{}, false
}

// freeze ends the shard's changes. It is refused during a split or a merge, and if an event stands above the command's Floor.
func (a *applier) freeze(c *record.Command, result *record.Result) error {
	b, into := &a.next.Bounds, ShardID(c.Merge.With)
	late, err := a.hasEventAbove(c.Floor)
	if late || c.Merge.Generation != b.Generation || b.Next != 0 || b.Sorting() || into == 0 || into == a.shard.id || a.shard.id == 0 {
		result.Conflict = &record.Conflict{}
		return err
	}
	b.Into, b.Frozen = into, a.next.index
	return err
}

// absorb takes over a frozen neighbour. It is refused during a split or a merge, at an index that is not above all of the
// neighbour's versions, and unless the conditions of its mutation hold. The caller has store.merging.
func (a *applier) absorb(c *record.Command, result *record.Result) error {
	b := &a.next.Bounds
	if c.Merge.Generation != b.Generation || b.Next != 0 || b.Sorting() || a.next.index <= c.Merge.Frozen {
		result.Conflict = &record.Conflict{}
		return nil
	}
	other := a.shard.store.Opened(ShardID(c.Merge.With))
	if other == nil || other.Bounds().Into != a.shard.id || other.Bounds().Frozen != c.Merge.Frozen {
		return ErrNoNeighbour
	}
	was, took := *b, other.Bounds()
	if took.High+1 != b.Low && b.High+1 != took.Low {
		result.Conflict = &record.Conflict{}
		return nil
	}
	*b = Bounds{
		Low: min(b.Low, took.Low), High: max(b.High, took.High), Generation: max(b.Generation, took.Generation) + 1, Since: a.next.index,
		Took: other.id, tookLow: took.Low, tookHigh: took.High, home: b.Home(), sorted: string(appendSpace(nil, spaceEvent, other.id)),
	}
	if !c.Mutation.IsZero() {
		if err := a.mutation(&c.Mutation, result); err != nil || result.Conflict != nil {
			*b = was
			return err
		}
	}
	a.absorbed, a.next.time, a.next.floor = other, max(a.next.time, other.Time()), max(a.next.floor, other.Floor())
	return errors.Join(a.batch.Delete(appendSpace(nil, spaceState, other.id), nil), a.takeQueue(was.Generation, other))
}

// commitAbsorb commits the batch of a merge and closes the shard that ends, under the store's lock like commitSplit.
func (a *applier) commitAbsorb() error {
	s, store := a.shard, a.shard.store
	store.mu.Lock()
	defer store.mu.Unlock()
	if err := a.batch.Commit(pebble.NoSync); err != nil {
		return err
	}
	store.reads.began(a.absorbed, ^uint64(0)) // its views do not know what is written from here on
	store.reads.began(s, a.next.index)
	s.heads.forget() // they may be of slots that a split took, and that were written since
	s.collected.Store(0)
	s.expired.Store(0)
	s.releaseTaken()
	a.absorbed.releaseTaken()
	a.absorbed.absorbed.Store(true)
	s.taken.Store(a.absorbed)
	widened := a.next.Bounds
	s.bounds.Store(&widened)
	delete(store.shards, a.absorbed.id)
	return nil
}

// fold moves some keys from under the number of the shard that was absorbed.
func (a *applier) fold() error {
	b := &a.next.Bounds
	var spans []span
	for _, space := range foldedSpaces() {
		spans = append(spans, spaceSpan(space, b.Took))
	}
	return a.sortOn(spans, func(kv pair) error {
		key := renumbered(kv.key, a.shard.id)
		if key[0] != spacePosting {
			_, ordinal, err := cutIndexed(key)
			if err != nil {
				return err
			}
			if ordinal>>originShift == 0 {
				binary.BigEndian.PutUint32(key[len(key)-4:], uint32(b.Took)<<originShift|ordinal)
			}
		}
		return errors.Join(a.batch.Set(key, kv.value, nil), a.batch.Delete(kv.key, nil))
	})
}

// Taken returns the shard that this one absorbed last, for reads that began before the merge; nil if there is none. Its views show
// records as they were at its own log indexes, until this shard collects.
func (s *Shard) Taken() *Shard { return s.taken.Load() }

// releaseTaken comes before versions are removed that the views of Taken may need.
func (s *Shard) releaseTaken() {
	if taken := s.taken.Swap(nil); taken != nil {
		taken.released.Store(true)
	}
}

// Thaw lets a frozen shard change again. No log has it, so it is for a state that has become the only one of its shard, beside
// the only one of its neighbour: after a recovery or a restore. It is durable when it returns.
func (s *Shard) Thaw() error {
	kept, _, err := s.store.keptOf(s.id)
	if err != nil || kept.Into == 0 {
		return err
	}
	kept.Into, kept.Frozen = 0, 0
	if err := s.db.Set(appendSpace(nil, spaceState, s.id), kept.append(nil), pebble.NoSync); err != nil {
		return fmt.Errorf("storage: thaw: %w", err)
	}
	s.publish(kept)
	return s.store.Flush()
}

// bothPostings yields the postings in a span of a shard that is folding, from both places and in key order.
func (v *View) bothPostings(s span, yield func(Posting, error) bool) {
	there := span{renumbered(s.low, v.bounds.Took), renumbered(s.high, v.bounds.Took)}
	if !bytes.Equal(s.low[:3], s.high[:3]) { // the last field ends where the next shard's keys begin
		there.high = spaceSpan(spacePosting, v.bounds.Took).high
	}
	var both [2]*pebble.Iterator
	for i, r := range []span{s, there} {
		it, err := v.clone(spaceSpan(spacePosting, shardOfState(r.low)))
		if err != nil {
			yield(Posting{}, err)
			return
		}
		defer it.Close() // its errors are looked at below
		it.SeekGE(r.low)
		both[i] = it
	}
	for {
		var next *pebble.Iterator
		for i, high := range [][]byte{s.high, there.high} {
			it := both[i]
			if err := it.Error(); err != nil {
				yield(Posting{}, err)
				return
			}
			if it.Valid() && bytes.Compare(it.Key(), high) < 0 && (next == nil || bytes.Compare(it.Key()[3:], next.Key()[3:]) < 0) {
				next = it
			}
		}
		if next == nil || !v.yieldPosting(next, yield) {
			return
		}
		next.Next()
	}
}
