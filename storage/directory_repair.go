package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// repairSteps limits the keys that one step of a repair examines. A step that fills delays its shard's apply.
const repairSteps = 1024

// RepairDirectory completes the directory of postings after it was enabled, or a shard was imported or dropped. It
// deletes every key of the incomplete slots, and then writes one for each of their postings. It calls pause between
// steps, with no lock held, and stops if that returns an error.
//
// It leaves shards that are closed, frozen or moving their keys to a later call, and returns at once if there is
// nothing to do. It must not be called concurrently with itself.
func (s *Store) RepairDirectory(pause func() error) error {
	if complete := s.directory.complete.Load(); complete == nil || complete.hasAll(0, record.ControlSlot) {
		return nil
	}
	if err := s.repairDirectory(pause); err != nil {
		return fmt.Errorf("storage: repair the directory: %w", err)
	}
	return nil
}

func (s *Store) repairDirectory(pause func() error) error {
	if begun, err := s.beginRepair(); !begun || err != nil {
		return err
	}
	if err := inSteps(within([]byte{spaceDirectory}), pause, s.sweepDirectory); err != nil {
		return err
	}
	owners, err := s.completeUnowned()
	if err != nil {
		return err
	}
	for _, o := range owners {
		if err := s.fillDirectory(o, pause); err != nil && !errors.Is(err, errSkipShard) {
			return err
		}
	}
	return nil
}

// errSkipShard ends the fill of a shard that has changed, or has no pending slots.
var errSkipShard = errors.New("storage: the repair skips the shard")

// inSteps calls step for the rest of a span until it returns no key at which to resume.
func inSteps(rest span, pause func() error, step func(span) (resume []byte, err error)) (err error) {
	for {
		if rest.low, err = step(rest); rest.low == nil || err != nil {
			return err
		}
		if err := pause(); err != nil {
			return err
		}
	}
}

// slotOwner is a shard that has state in the store.
type slotOwner struct {
	id ShardID
	Bounds
}

// slotOwners lists the shards that have state, whether or not they are open.
func (s *Store) slotOwners() (owners []slotOwner, err error) {
	for kv, err := range scan(s.state, within([]byte{spaceState})) {
		if err != nil {
			return nil, err
		}
		kept, err := decodeShardMeta(kv.value)
		if err != nil {
			return nil, err
		}
		owners = append(owners, slotOwner{shardOfState(kv.key), kept.Bounds})
	}
	return owners, nil
}

// fillable returns the owner's shard if it is open and only its own apply can change its postings, and otherwise nil.
func (s *Store) fillable(o slotOwner) *Shard {
	if o.MigratingKeys() || o.MergeTarget != 0 {
		return nil
	}
	return s.LookupShard(o.id)
}

// beginRepair chooses the pending slots, and reports whether there are any.
func (s *Store) beginRepair() (bool, error) {
	d := &s.directory
	d.lock.acquire()
	defer d.lock.release()
	owners, err := s.slotOwners()
	d.pending = slotRange(0, record.ControlSlot).without(*d.complete.Load())
	for _, o := range owners {
		if s.fillable(o) == nil {
			d.pending = d.pending.without(slotRange(o.Low, o.High))
		}
	}
	return d.pending != slotSet{}, err
}

// sweepDirectory deletes some keys of the pending slots. It may delete one that apply has just written, which the fill
// then restores.
func (s *Store) sweepDirectory(rest span) (resume []byte, err error) {
	s.directory.lock.acquire()
	defer s.directory.lock.release()
	return repairStep(s, rest, func(batch *pebble.Batch, key []byte) error {
		if slot, err := slotOfDirectoryKey(key); err == nil && !s.directory.pending.has(slot) {
			return nil
		}
		return batch.Delete(key, nil)
	})
}

// repairStep calls each for up to repairSteps keys of a span, and commits what it writes.
func repairStep(s *Store, rest span, each func(*pebble.Batch, []byte) error) (resume []byte, err error) {
	batch := pebbleOf(s.state).NewBatch()
	defer batch.Close()
	left := repairSteps
	for kv, err := range scan(s.state, rest) {
		if err != nil {
			return nil, err
		}
		if left--; left < 0 {
			resume = bytes.Clone(kv.key)
			break
		}
		if err := each(batch, kv.key); err != nil {
			return nil, err
		}
	}
	return resume, batch.Commit(pebble.NoSync)
}

// completeUnowned completes the pending slots that have no state, and returns the owners of the others. It must follow
// the sweep, so that the repair fills any shard that was created meanwhile.
func (s *Store) completeUnowned() ([]slotOwner, error) {
	d := &s.directory
	d.lock.acquire()
	defer d.lock.release()
	owners, err := s.slotOwners()
	if err != nil {
		return nil, err
	}
	unowned := d.pending
	for _, o := range owners {
		unowned = unowned.without(slotRange(o.Low, o.High))
	}
	return owners, s.storeCompleteSlots(d.complete.Load().union(unowned))
}

// fillDirectory writes the keys of a shard's pending slots, and marks those as complete.
func (s *Store) fillDirectory(o slotOwner, pause func() error) error {
	for _, field := range record.DirectoryFields() {
		step := func(rest span) ([]byte, error) { return s.fillStep(o, rest) }
		if err := inSteps(valueSpan(o.id, field, nil, nil), pause, step); err != nil {
			return err
		}
	}
	d := &s.directory
	d.lock.acquire()
	defer d.lock.release()
	elsewhere := d.pending.without(slotRange(o.Low, o.High))
	return s.storeCompleteSlots(d.complete.Load().union(d.pending.without(elsewhere)))
}

// fillStep writes the keys of some postings. It excludes apply, which could otherwise collect a posting between the
// read and the write.
func (s *Store) fillStep(o slotOwner, rest span) (resume []byte, err error) {
	d := &s.directory
	d.lock.acquire()
	defer d.lock.release()
	shard := s.fillable(o)
	if shard == nil || !d.pending.hasAny(o.Low, o.High) {
		return nil, errSkipShard
	}
	shard.applying.acquire()
	defer shard.applying.release()
	if *shard.Bounds() != o.Bounds {
		return nil, errSkipShard
	}
	key := appendDirectoryIndexKey(nil, o.id) // a shard that stays idle would otherwise be filled again after a restart
	if err := s.state.Set(key, binary.AppendUvarint(nil, shard.AppliedIndex()), pebble.NoSync); err != nil {
		return nil, err
	}
	return repairStep(s, rest, func(batch *pebble.Batch, posting []byte) error {
		key = appendDirectoryKeyOf(key[:0], posting)
		if slot, err := slotOfDirectoryKey(key); err != nil || !d.pending.has(slot) {
			return err
		}
		return batch.Set(key, nil, nil)
	})
}
