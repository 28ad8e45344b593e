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

// A split gives the upper half of a shard's slots to a new shard. Records stay where they are, since their keys name no shard.
// Postings and the notes for collection do name one, so the new shard gets copies of its own beforehand:
//
//  1. KindDivide: from here on these keys of the upper half are written and deleted under both numbers
//  2. KindSort, repeated: those that were there before are copied
//  3. KindSplit: one batch narrows the shard and writes the new one's bookkeeping, at the same log index
//  4. KindSort, repeated: the shard removes those that it gave away. Views and collection leave them out until then
//
// Until step 3 nothing reads the copies, and the shard answers as if there were none. Events stay with the shard that wrote them.

// sortSteps bounds the work of one sort command, in keys looked at.
const sortSteps = 2048

// bornNote is the node's note on a shard that a split made here: the servers that the split names.
const bornNote = "born"

// dividedSpaces are those of which a new shard gets its part, in key order.
func dividedSpaces() []byte { return []byte{spaceGarbage, spacePosting, spaceExpiry} }

// FirstServers returns what the split that made the shard on this node says of its servers. It is nil for a shard that was
// founded with the cluster, and for a state that came from another node.
func (s *Shard) FirstServers() ([]byte, error) { return s.Local(bornNote) }

// divide begins a split. A command that is repeated, or that comes while the last split is not over, is refused.
func (a *applier) divide(split *record.Split, result *record.Result) {
	b := &a.next.Bounds
	if split.Generation != b.Generation || b.Next != 0 || b.Sorting() || b.Low == b.High || split.New == 0 || ShardID(split.New) == a.shard.id {
		result.Conflict = &record.Conflict{}
		return
	}
	b.Next, b.divided, b.sorted = ShardID(split.New), a.next.index, string(appendSpace(nil, spaceGarbage, a.shard.id))
}

// sort goes on through the shard's keys: before a split it copies those of the upper half, after one it removes them.
func (a *applier) sort() error {
	b := &a.next.Bounds
	if !b.Sorting() {
		return nil
	}
	if b.Folding() {
		return a.fold()
	}
	upTo := b.Since
	if b.Next != 0 {
		upTo = b.divided // later notes were written under both numbers
	}
	id := a.shard.id
	spans := []span{indexSpan(spaceGarbage, id, 0, upTo), spaceSpan(spacePosting, id), indexSpan(spaceExpiry, id, 0, upTo)}
	return a.sortOn(spans, func(kv pair) error {
		subject, err := subjectOf(kv)
		switch {
		case err != nil:
		case b.gives(subject):
			err = a.batch.Set(renumbered(kv.key, b.Next), kv.value, nil)
		case b.Next == 0 && b.gave(subject):
			err = a.batch.Delete(kv.key, nil)
		}
		return err
	})
}

// sortOn gives the next keys of some spans to a function, from where the last sort command ended.
func (a *applier) sortOn(spans []span, each func(pair) error) error {
	b, left := &a.next.Bounds, sortSteps
	for _, s := range spans {
		if from := []byte(b.sorted); bytes.Compare(from, s.high) >= 0 {
			continue
		} else if bytes.Compare(from, s.low) > 0 {
			s.low = from
		}
		for kv, err := range scan(a.reader, s) {
			if err != nil {
				return err
			}
			if left--; left < 0 {
				b.sorted = string(kv.key)
				return nil
			}
			if err := each(kv); err != nil {
				return err
			}
		}
	}
	b.sorted = ""
	return nil
}

// subjectOf returns the subject that a posting or a note for collection is about.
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

// renumbered is a key of one shard's own spaces as another shard has it.
func renumbered(key []byte, shard ShardID) []byte {
	key = bytes.Clone(key)
	binary.BigEndian.PutUint16(key[1:], uint16(shard))
	return key
}

// set writes a posting or a note about a subject, for the shard that is to get the subject too.
func (a *applier) set(subject record.Subject, key, value []byte) error {
	if a.next.gives(subject) {
		if err := a.batch.Set(renumbered(key, a.next.Next), value, nil); err != nil {
			return err
		}
	}
	if key[0] == spacePosting && a.next.unfolded(subject) { // it would be folded in over this one
		if err := a.batch.Delete(renumbered(key, a.next.Took), nil); err != nil {
			return err
		}
	}
	return a.batch.Set(key, value, nil)
}

// delete removes what set wrote. Nothing is deleted while the shard is folding.
func (a *applier) delete(subject record.Subject, key []byte) error {
	if a.next.gives(subject) {
		if err := a.batch.Delete(renumbered(key, a.next.Next), nil); err != nil {
			return err
		}
	}
	return a.batch.Delete(key, nil)
}

// split gives the upper half away. It is refused unless all keys are copied, no event stands above the command's Floor, and the
// conditions of its mutation hold; that mutation is the last that may have keys of both halves.
func (a *applier) split(c *record.Command, result *record.Result) error {
	b := &a.next.Bounds
	late, err := a.hasEventAbove(c.Floor)
	if late || c.Split.Generation != b.Generation || b.Next == 0 || ShardID(c.Split.New) != b.Next || b.Sorting() {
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
		Gave: b.Next, GaveHigh: b.High, sorted: string(appendSpace(nil, spaceGarbage, a.shard.id)),
	}
	a.born = &born
	a.shard.releaseTaken()
	return errors.Join(
		a.batch.Set(appendSpace(nil, spaceState, b.Gave), born.append(nil), nil),
		a.batch.Set(append(appendSpace(nil, spaceLocal, b.Gave), bornNote...), c.Split.Servers, nil),
		a.giveQueue(&born.Bounds),
	)
}

// hasEventAbove reports whether the shard has an event above a log index; true with an error.
func (a *applier) hasEventAbove(floor uint64) (bool, error) {
	for _, err := range scan(a.reader, indexSpan(spaceEvent, a.shard.id, floor, a.next.index)) {
		return true, err
	}
	return false, nil
}

// commitSplit commits the batch of a split and opens the new shard. The store's lock is held meanwhile, so that a caller that
// opens a shard finds both halves or neither.
func (a *applier) commitSplit() error {
	store := a.shard.store
	store.mu.Lock()
	defer store.mu.Unlock()
	if store.shards[a.next.Gave] != nil {
		return fmt.Errorf("%w: shard %d is there before the split that makes it", ErrShardRange, a.next.Gave)
	}
	if err := a.batch.Commit(pebble.NoSync); err != nil {
		return err
	}
	// The cache first: views from before the split must not offer it what the new shard may soon replace.
	store.reads.began(a.shard, a.next.index)
	store.reads.wrote(a.shard, a.written, a.next.index)
	a.written = nil
	narrowed := a.next.Bounds
	a.shard.bounds.Store(&narrowed)
	store.add(a.next.Gave, *a.born)
	return nil
}

// givenUp are the keys that a replica has under its bounds and that are none of the same shard's under later ones.
func (b *Bounds) givenUp(later *Bounds) (spans []span) {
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

// otherSpans are the keys that a shard has under another one's number, before a split or after a merge.
func (b *Bounds) otherSpans() (spans []span) {
	if b.Next != 0 {
		for _, space := range dividedSpaces() {
			spans = append(spans, spaceSpan(space, b.Next))
		}
	} else if b.Folding() {
		for _, space := range foldedSpaces() {
			spans = append(spans, spaceSpan(space, b.Took))
		}
	}
	return spans
}

// openBorn opens the shards that splits have made, as the splits themselves did: no other may be opened over their slots.
// It opens frozen ones too, which their neighbours look for.
func (s *Store) openBorn() error {
	for kv, err := range scan(s.state, within([]byte{spaceState})) {
		if err != nil {
			return err
		}
		// What cannot be read is reported to the caller that opens the shard, or checks the store.
		if kept, err := cutBookkeeping(kv.value); err == nil && (kept.Generation > 0 || kept.Into != 0) {
			s.add(shardOfState(kv.key), kept)
		}
	}
	return nil
}

// DiskBytes estimates what the shard's records take on disk.
func (s *Shard) DiskBytes() uint64 {
	records := slotSpan(s.Slots())
	n, _ := s.db.EstimateDiskUsage(records.low, records.high) // an error is of a disk that others report
	return n
}
