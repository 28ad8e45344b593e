package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// A split moves the upper half of a shard's slots to a new shard. Record keys contain no shard ID and need not move.
// Postings, garbage markers and expiry markers do contain one, so they are copied in advance:
//
//   1. KindPrepareSplit. From now on, such keys for the upper half are written and deleted under both IDs.
//   2. KindMigrateKeys, repeated. Existing keys are copied.
//   3. KindSplit. One batch narrows the shard and writes the new shard's metadata, at the same log index.
//   4. KindMigrateKeys, repeated. The old shard deletes its keys for the upper half. Until then, views and garbage collection
//     skip them.
//
// The copies are not read before step 3. Events stay with the shard that wrote them.

// migrateSteps limits the keys examined by one KindMigrateKeys command.
const migrateSteps = 2048

// initialServersName names the local value that holds the initial servers of a shard created by a split on this node.
const initialServersName = "born"

// dividedSpaces returns the key spaces that a split partitions, in key order.
func dividedSpaces() []byte { return []byte{spaceGarbage, spacePosting, spaceExpiry} }

// InitialServers returns the encoded initial membership of a shard created by a split on this node. It returns nil for a
// shard created with the cluster or installed from a snapshot.
func (s *Shard) InitialServers() ([]byte, error) { return s.Local(initialServersName) }

// prepareSplit begins a split. It rejects a duplicate command, and any that arrives before the previous split or merge has
// finished.
func (a *applier) prepareSplit(split *record.Split, result *record.Result) {
	b := &a.next.Bounds
	if split.Generation != b.Generation || b.PendingChild != 0 || b.MigratingKeys() || b.Low == b.High || split.New == 0 || ShardID(split.New) == a.shard.id {
		result.Conflict = &record.Conflict{}
		return
	}
	b.PendingChild, b.preparedAt, b.migrationCursor = ShardID(split.New), a.next.index, string(appendSpace(nil, spaceGarbage, a.shard.id))
}

// migrateKeys performs one step of key migration: it copies the upper half's keys before a split, deletes them after it, or
// folds keys in after a merge.
func (a *applier) migrateKeys() error {
	b := &a.next.Bounds
	if !b.MigratingKeys() {
		return nil
	}
	if b.Folding() {
		return a.fold()
	}
	upTo := b.Since
	if b.PendingChild != 0 {
		upTo = b.preparedAt // later markers were written under both IDs
	}
	id := a.shard.id
	spans := []span{indexSpan(spaceGarbage, id, 0, upTo), spaceSpan(spacePosting, id), indexSpan(spaceExpiry, id, 0, upTo)}
	return a.migrateSpans(spans, func(kv pair) error {
		subject, err := subjectOf(kv)
		switch {
		case err != nil:
		case b.willMove(subject):
			err = a.batch.Set(renumbered(kv.key, b.PendingChild), kv.value, nil)
		case b.PendingChild == 0 && b.movedAway(subject):
			err = a.batch.Delete(kv.key, nil)
		}
		return err
	})
}

// migrateSpans calls each for up to migrateSteps keys in spans, resuming where the previous command stopped.
func (a *applier) migrateSpans(spans []span, each func(pair) error) error {
	b, left := &a.next.Bounds, migrateSteps
	for _, s := range spans {
		if from := []byte(b.migrationCursor); bytes.Compare(from, s.high) >= 0 {
			continue
		} else if bytes.Compare(from, s.low) > 0 {
			s.low = from
		}
		for kv, err := range scan(a.reader, s) {
			if err != nil {
				return err
			}
			if left--; left < 0 {
				b.migrationCursor = string(kv.key)
				return nil
			}
			if err := each(kv); err != nil {
				return err
			}
		}
	}
	b.migrationCursor = ""
	return nil
}

// subjectOf returns the subject of a posting, garbage marker or expiry marker.
func subjectOf(kv pair) (record.Subject, error) {
	switch kv.key[0] {
	case spacePosting:
		_, p, err := cutPosting(kv.key)
		return p.Key.Subject, err
	case spaceGarbage:
		g, err := cutGarbage(kv.value)
		return g.key.Subject, err
	}
	e, err := cutExpiry(kv.value)
	return e.subject, err
}

// renumbered returns a copy of a per-shard key with a different shard ID.
func renumbered(key []byte, shard ShardID) []byte {
	key = bytes.Clone(key)
	binary.BigEndian.PutUint16(key[1:], uint16(shard))
	return key
}

// set writes a posting or marker, duplicating it for the new shard if a pending split will move the subject.
func (a *applier) set(subject record.Subject, key, value []byte) error {
	if a.next.willMove(subject) {
		if err := a.batch.Set(renumbered(key, a.next.PendingChild), value, nil); err != nil {
			return err
		}
	}
	if key[0] == spacePosting && a.next.unfolded(subject) { // folding would overwrite the new value
		if err := a.batch.Delete(renumbered(key, a.next.Absorbed), nil); err != nil {
			return err
		}
	}
	return a.batch.Set(key, value, nil)
}

// delete is the inverse of set. It is never called while the shard is folding.
func (a *applier) delete(subject record.Subject, key []byte) error {
	if a.next.willMove(subject) {
		if err := a.batch.Delete(renumbered(key, a.next.PendingChild), nil); err != nil {
			return err
		}
	}
	return a.batch.Delete(key, nil)
}

// split creates the new shard from the upper half. It is rejected if keys remain to be copied, there is an event above
// c.Floor, or its mutation conflicts. That mutation is the last that may span both halves.
func (a *applier) split(c *record.Command, result *record.Result) error {
	b := &a.next.Bounds
	late, err := a.hasEventAbove(c.Floor)
	if late || c.Split.Generation != b.Generation || b.PendingChild == 0 || ShardID(c.Split.New) != b.PendingChild || b.MigratingKeys() {
		result.Conflict = &record.Conflict{}
		return err
	}
	if !c.Mutation.IsZero() {
		if err := a.mutation(&c.Mutation, result); err != nil || result.Conflict != nil {
			return err
		}
	}
	born := a.next
	born.Bounds = Bounds{Low: b.Middle(), High: b.High, Generation: b.Generation + 1, Since: a.next.index}
	born.term = 1 // the new shard's log begins with this index, in its first term
	*b = Bounds{
		Low: b.Low, High: born.Low - 1, Generation: born.Generation, Since: born.Since,
		SplitChild: b.PendingChild, SplitChildHigh: b.High, migrationCursor: string(appendSpace(nil, spaceGarbage, a.shard.id)),
	}
	a.child = &born
	a.shard.releaseAbsorbed()
	return errors.Join(
		a.batch.Set(appendSpace(nil, spaceState, b.SplitChild), born.append(nil), nil),
		a.batch.Set(append(appendSpace(nil, spaceLocal, b.SplitChild), initialServersName...), c.Split.Servers, nil),
		a.giveQueue(&born.Bounds),
	)
}

// hasEventAbove reports whether the shard has an event above floor. It also returns true on error.
func (a *applier) hasEventAbove(floor uint64) (bool, error) {
	for _, err := range scan(a.reader, indexSpan(spaceEvent, a.shard.id, floor, a.next.index)) {
		return true, err
	}
	return false, nil
}

// commitSplit commits a split and opens the new shard. It holds the store's lock, so that other goroutines see both
// halves or neither.
func (a *applier) commitSplit() error {
	store := a.shard.store
	store.mu.Lock()
	defer store.mu.Unlock()
	if store.shards[a.next.SplitChild] != nil {
		return fmt.Errorf("%w: shard %d is there before the split that makes it", ErrShardRange, a.next.SplitChild)
	}
	if err := a.batch.Commit(pebble.NoSync); err != nil {
		return err
	}
	// Update the cache first, so that older views cannot cache versions that the new shard may replace.
	store.reads.markAllWritten(a.shard, a.next.index)
	store.reads.applyWrites(a.shard, a.written, a.next.index)
	a.written = nil
	narrowed := a.next.Bounds
	a.shard.bounds.Store(&narrowed)
	store.add(a.next.SplitChild, *a.child)
	return nil
}

// releasedSpans returns the key ranges that the shard owns under b but not under later.
func (b *Bounds) releasedSpans(later *Bounds) (spans []span) {
	if later.High < b.High {
		spans = append(spans, slotSpan(max(later.High+1, b.Low), b.High))
	}
	for _, s := range b.otherSpans() {
		if !slices.ContainsFunc(later.otherSpans(), func(kept span) bool { return bytes.Equal(kept.low, s.low) }) {
			spans = append(spans, s)
		}
	}
	return spans
}

// otherSpans returns the key ranges that the shard stores under another shard's ID, before a split or after a merge.
func (b *Bounds) otherSpans() (spans []span) {
	if b.PendingChild != 0 {
		for _, space := range dividedSpaces() {
			spans = append(spans, spaceSpan(space, b.PendingChild))
		}
	} else if b.Folding() {
		for _, space := range foldedSpaces() {
			spans = append(spans, spaceSpan(space, b.Absorbed))
		}
	}
	return spans
}

// openReshapedShards reopens shards that resulted from a split or merge, so that no other shard can claim their slots. It also
// opens frozen shards, which their neighbours need in order to absorb them.
func (s *Store) openReshapedShards() error {
	for kv, err := range scan(s.state, within([]byte{spaceState})) {
		if err != nil {
			return err
		}
		// Malformed metadata is reported when the shard is opened or the store is checked.
		if kept, err := decodeShardMeta(kv.value); err == nil && (kept.Generation > 0 || kept.MergeTarget != 0) {
			s.add(shardOfState(kv.key), kept)
		}
	}
	return nil
}

// DiskBytes estimates the disk space used by the shard's records.
func (s *Shard) DiskBytes() uint64 {
	records := slotSpan(s.Slots())
	n, _ := s.db.EstimateDiskUsage(records.low, records.high) // disk errors are reported elsewhere
	return n
}

// PostingBytes estimates the disk space used by the shard's postings, and by their copies in the node's directory.
func (s *Shard) PostingBytes() uint64 {
	postings := spaceSpan(spacePosting, s.id)
	n, _ := s.db.EstimateDiskUsage(postings.low, postings.high) // disk errors are reported elsewhere
	return 2 * n
}
