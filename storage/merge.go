package storage

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// A merge transfers all of a shard's slots to its neighbour. Records do not move. The steps are:
//
//   1. KindFreeze, in the log of the shard being absorbed. The shard rejects all later commands, so its replicas stop
//     in the same state.
//   2. KindAbsorb, at a higher index in the neighbour's log. One batch widens the neighbour and removes the frozen
//     shard's metadata. The postings, markers and events stored under the frozen shard's ID now belong to the
//     neighbour.
//   3. KindMigrateKeys, repeated. Those keys are folded in, that is, moved to the neighbour's ID. Each posting is always under
//     exactly one of the two IDs, and views read both. Garbage collection is suspended, because it must process a
//     record's markers in order.
//
// KindAbsorb is the only command that depends on another shard's state. If the store lacks that state, the entry is not
// applied and the replica needs a snapshot taken after the merge.

// ErrNoNeighbour indicates that an entry was not applied because the store lacks the frozen shard that it absorbs.
var ErrNoNeighbour = errors.New("storage: the shard that is absorbed is not here")

// originShift is the position of the source shard's ID within the ordinal of a folded marker or event. These keys keep
// their log index, so the ID prevents collisions between the two logs.
const originShift = 21

// EventOrigin splits an event's ordinal into its source shard and original ordinal. The shard is 0 unless the event
// arrived through a merge.
func EventOrigin(ordinal int) (ShardID, int) {
	return ShardID(ordinal >> originShift), ordinal & (1<<originShift - 1)
}

// foldedSpaces returns the key spaces inherited from an absorbed shard, in key order.
func foldedSpaces() []byte { return []byte{spaceEvent, spaceGarbage, spacePosting, spaceExpiry} }

// Absorption returns the merge that the entry attempts, if any.
func (e *Entry) Absorption() (record.Merge, bool) {
	for i := range e.Commands {
		if e.Commands[i].Kind == record.KindAbsorb {
			return e.Commands[i].Merge, true
		}
	}
	return record.Merge{}, false
}

// freeze makes the shard immutable. It is rejected during a split or merge, or if there is an event above c.Floor.
func (a *applier) freeze(c *record.Command, result *record.Result) error {
	b, into := &a.next.Bounds, ShardID(c.Merge.With)
	late, err := a.hasEventAbove(c.Floor)
	if late || c.Merge.Generation != b.Generation || b.PendingChild != 0 || b.MigratingKeys() || into == 0 || into == a.shard.id || a.shard.id == 0 {
		result.Conflict = &record.Conflict{}
		return err
	}
	b.MergeTarget, b.FrozenAt = into, a.next.index
	return err
}

// absorb takes over a frozen neighbour. It is rejected during a split or merge, if the entry's index is not above all
// the neighbour's versions, or if its mutation conflicts. The caller must hold store.merging.
func (a *applier) absorb(c *record.Command, result *record.Result) error {
	b := &a.next.Bounds
	isStale := c.Merge.Generation != b.Generation || ShardID(c.Merge.With) == b.Absorbed // no replica could repeat a merge
	if isStale || b.PendingChild != 0 || b.MigratingKeys() || a.next.index <= c.Merge.Frozen {
		result.Conflict = &record.Conflict{}
		return nil
	}
	other := a.shard.store.LookupShard(ShardID(c.Merge.With))
	if other == nil || other.Bounds().MergeTarget != a.shard.id || other.Bounds().FrozenAt != c.Merge.Frozen {
		return ErrNoNeighbour
	}
	was, took := *b, other.Bounds()
	if took.High+1 != b.Low && b.High+1 != took.Low {
		result.Conflict = &record.Conflict{}
		return nil
	}
	*b = Bounds{
		Low: min(b.Low, took.Low), High: max(b.High, took.High), Generation: max(b.Generation, took.Generation) + 1, Since: a.next.index,
		Absorbed: other.id, absorbedLow: took.Low, absorbedHigh: took.High, base: b.Base(), migrationCursor: string(appendSpace(nil, spaceEvent, other.id)),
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

// commitAbsorb commits a merge and closes the absorbed shard. Like commitSplit, it holds the store's lock.
func (a *applier) commitAbsorb() error {
	s, store := a.shard, a.shard.store
	store.mu.Lock()
	defer store.mu.Unlock()
	if err := a.batch.Commit(pebble.NoSync); err != nil {
		return err
	}
	store.reads.markAllWritten(a.absorbed, ^uint64(0)) // its views miss later writes and must not fill the cache
	store.reads.markAllWritten(s, a.next.index)
	store.sketches.forget(a.absorbed.id)
	s.heads.forget() // may be stale for slots that were split off and now return
	s.collected.Store(0)
	s.expired.Store(0)
	s.releaseAbsorbed()
	a.absorbed.releaseAbsorbed()
	a.absorbed.absorbed.Store(true)
	s.taken.Store(a.absorbed)
	widened := a.next.Bounds
	s.bounds.Store(&widened)
	delete(store.shards, a.absorbed.id)
	return nil
}

// fold moves a bounded number of keys from the absorbed shard's ID to this shard's.
func (a *applier) fold() error {
	b := &a.next.Bounds
	var spans []span
	for _, space := range foldedSpaces() {
		spans = append(spans, spaceSpan(space, b.Absorbed))
	}
	return a.migrateSpans(spans, func(kv pair) error {
		key := renumbered(kv.key, a.shard.id)
		if key[0] != spacePosting {
			_, ordinal, err := cutIndexed(key)
			if err != nil {
				return err
			}
			if ordinal>>originShift == 0 {
				key = AppendOrdinal(key[:len(key)-4], uint64(b.Absorbed)<<originShift|ordinal)
			}
		}
		return errors.Join(a.batch.Set(key, kv.value, nil), a.batch.Delete(kv.key, nil))
	})
}

// AbsorbedShard returns the most recently absorbed shard, or nil. It serves reads that began before the merge, at its own log
// indexes, until this shard next collects garbage.
func (s *Shard) AbsorbedShard() *Shard { return s.taken.Load() }

// releaseAbsorbed invalidates the absorbed shard. It must be called before removing versions that its views may need.
func (s *Shard) releaseAbsorbed() {
	if taken := s.taken.Swap(nil); taken != nil {
		taken.released.Store(true)
	}
}

// Thaw durably unfreezes the shard. The change is not replicated, so Thaw may be used only when this store holds the
// sole replica of both the shard and its neighbour, as after a recovery or restore.
func (s *Shard) Thaw() error {
	kept, _, err := s.store.readShardMeta(s.id)
	if err != nil || kept.MergeTarget == 0 {
		return err
	}
	kept.MergeTarget, kept.FrozenAt = 0, 0
	if err := s.db.Set(appendSpace(nil, spaceState, s.id), kept.append(nil), pebble.NoSync); err != nil {
		return fmt.Errorf("storage: thaw: %w", err)
	}
	s.publish(kept)
	return s.store.Flush()
}

// bothPostings is visitPostings during folding. It merges the keys under both shard IDs in order.
func (v *View) bothPostings(s span, yield func(Posting, error) bool, visit func(iterator) bool) {
	there := span{renumbered(s.low, v.bounds.Absorbed), spaceSpan(spacePosting, v.bounds.Absorbed).high}
	if bytes.HasPrefix(s.high, s.low[:3]) { // otherwise it is the last field, which ends with the shard's keys
		there.high = renumbered(s.high, v.bounds.Absorbed)
	}
	var both [2]iterator
	for i, r := range []span{s, there} {
		it, err := v.clone(spaceSpan(spacePosting, shardOfState(r.low)))
		if err != nil {
			yield(Posting{}, err)
			return
		}
		defer it.Close() // errors are checked below
		it.SeekGE(r.low)
		both[i] = it
	}
	for {
		var next iterator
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
		if next == nil || !visit(next) {
			return
		}
		next.Next()
	}
}
