package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// directory tracks the store's directory of postings, which repeats the postings of [record.DirectoryFields] without
// their shard or value. One scan of it shows which shards a search must visit, however many the store has. It is local
// to the store, and not part of a snapshot, a checksum or a backup. Its keys name slots, so splits and merges move
// none.
//
// A surplus key costs a seek and retains a name, but a missing key hides a record. The invariant is therefore that a
// complete slot has exactly one key for each of its postings:
//
//   - Apply writes and deletes a key in the batch that writes or deletes its posting.
//   - An import or a drop changes postings in bulk. It marks their slots as incomplete, in memory beforehand and on
//     disk atomically with the change.
//   - An earlier release does not maintain the directory, and may apply entries before its cluster rejects it. Each
//     batch therefore stores its index for the directory too, and Open marks a shard as incomplete if that index is
//     behind.
//   - [Store.RepairDirectory] makes slots complete. Until then, searches visit their shards.
type directory struct {
	// complete is nil until the directory is enabled. Each change stores a new set, so that a reader can detect one.
	complete atomic.Pointer[slotSet]

	// lock is held to change complete, throughout an import or a drop, and for each step of a repair. It is acquired
	// after Store.merging and before Shard.applying.
	lock channelLock
	// pending holds the slots that the running repair may still complete. It is guarded by lock.
	pending slotSet
}

// channelLock is a mutex whose waiters do not stop the clock of a testing/synctest bubble. Its holder may be waiting
// for disk space.
type channelLock chan struct{}

func newChannelLock() channelLock { return make(channelLock, 1) }

func (l channelLock) acquire() { l <- struct{}{} }

func (l channelLock) release() { <-l }

// readCompleteSlots returns the stored set of complete slots, or nil if the directory has never been enabled.
func readCompleteSlots(r keyReader) (*slotSet, error) {
	value, closer, err := r.Get(completeSlotsKey())
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	complete, err := decodeSlotSet(value)
	return &complete, errors.Join(err, closer.Close())
}

// openDirectory loads the set of complete slots, less those of the shards that an earlier release has changed.
func (s *Store) openDirectory() error {
	stored, err := readCompleteSlots(s.state)
	if stored == nil || err != nil {
		return err
	}
	complete := *stored
	for kv, err := range scan(s.state, within([]byte{spaceState})) {
		if err != nil {
			return err
		}
		kept, err := decodeShardMeta(kv.value)
		if err != nil {
			continue // reported when the shard is opened or the store is checked
		}
		index, closer, err := s.state.Get(appendDirectoryIndexKey(nil, shardOfState(kv.key)))
		if err != nil && !errors.Is(err, pebble.ErrNotFound) {
			return err
		}
		if !bytes.Equal(index, binary.AppendUvarint(nil, kept.index)) {
			complete = complete.without(slotRange(kept.Low, min(kept.High, record.ControlSlot)))
		}
		if err == nil {
			closer.Close() // the value has been read
		}
	}
	if s.readOnly || complete == *stored {
		s.directory.complete.Store(&complete)
		return nil
	}
	return s.storeCompleteSlots(complete)
}

// EnableDirectory makes the store maintain its directory of postings from now on, also after a restart. Call it only
// when the store cannot return to an earlier release, which would never remove the names in the directory.
func (s *Store) EnableDirectory() error {
	s.directory.lock.acquire()
	defer s.directory.lock.release()
	if s.directory.complete.Load() != nil {
		return nil
	}
	if err := s.storeCompleteSlots(slotSet{}); err != nil {
		return fmt.Errorf("storage: enable the directory: %w", err)
	}
	for _, id := range s.ShardIDs() { // wait for the batches that began without the directory
		if shard := s.LookupShard(id); shard != nil {
			shard.applying.acquire()
			shard.applying.release()
		}
	}
	return nil
}

// storeCompleteSlots writes and publishes the set of complete slots. The caller must hold the directory's lock.
func (s *Store) storeCompleteSlots(complete slotSet) error {
	if err := s.state.Set(completeSlotsKey(), complete.append(nil), pebble.NoSync); err != nil {
		return err
	}
	s.directory.complete.Store(&complete)
	return nil
}

// invalidate marks slots as incomplete in memory, and returns the value to store under completeSlotsKey together with
// the change to their postings. It returns nil if the directory is not enabled. The caller must hold d.lock until that
// change is committed.
func (d *directory) invalidate(slots slotSet) []byte {
	was := d.complete.Load()
	if was == nil {
		return nil
	}
	complete := was.without(slots)
	d.complete.Store(&complete)
	d.pending = d.pending.without(slots)
	return complete.append(nil)
}

// noteDirectoryIndex records that the directory is current with the batch, in the shard and in one that it creates.
func (a *applier) noteDirectoryIndex() error {
	if !a.hasDirectory {
		return nil
	}
	a.key, a.value = appendDirectoryIndexKey(a.key[:0], a.shard.id), binary.AppendUvarint(a.value[:0], a.next.index)
	if err := a.batch.Set(a.key, a.value, nil); err != nil || a.child == nil {
		return err
	}
	return a.batch.Set(appendDirectoryIndexKey(nil, a.next.SplitChild), a.value, nil)
}

// addToDirectory writes the directory's key for a new posting, if its field has one.
func (a *applier) addToDirectory(k record.Key, p record.Posting) error {
	if !a.hasDirectory || !record.InDirectory(p.Field) {
		return nil
	}
	a.key = appendDirectoryKey(a.key[:0], p, k)
	return a.batch.Set(a.key, nil, nil)
}

// removeFromDirectory is the inverse of addToDirectory.
func (a *applier) removeFromDirectory(k record.Key, p record.Posting) error {
	if !a.hasDirectory || !record.InDirectory(p.Field) {
		return nil
	}
	a.key = appendDirectoryKey(a.key[:0], p, k)
	return a.batch.Delete(a.key, nil)
}

// wipeDirectory removes the keys of all the shard's postings. It must be called before those are deleted.
func (a *applier) wipeDirectory() error {
	if !a.hasDirectory {
		return nil
	}
	for _, field := range record.DirectoryFields() {
		for kv, err := range scan(a.reader, valueSpan(a.shard.id, field, nil, nil)) {
			var p Posting
			if err == nil {
				_, p, err = cutPosting(kv.key)
			}
			if err == nil && !a.next.movedAway(p.Key.Subject) { // otherwise the key belongs to another shard now
				err = a.removeFromDirectory(p.Key, record.Posting{Field: field, Value: p.Value})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
