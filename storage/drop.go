package storage

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// DropShard removes a replica from this node: its state, local values, any partial import, and the log and stable
// values of its raft group. The shard can later return as a new replica that has never voted. The removal is durable
// when DropShard returns. The two databases cannot be updated atomically, so Open completes an interrupted removal; a
// state without its log, or the reverse, is never mistaken for a replica.
//
// The caller must have stopped applying to the shard and appending to its log. Existing views and snapshots remain
// valid, and new ones fail with [ErrDropped].
//
// For an absorbed shard, only the log and the node-local keys remain to be removed. The caller must flush the merge
// first, or a crash could leave the frozen state marked for removal.
func (s *Store) DropShard(id ShardID) error {
	s.merging.RLock()
	defer s.merging.RUnlock()
	if err := s.checkInstalled(); err != nil {
		return err
	}
	s.mu.Lock()
	shard, log := s.shards[id], s.byGroup[uint32(id)]
	delete(s.shards, id)
	s.mu.Unlock()
	if shard != nil {
		shard.dropped.Store(true)
		shard.releaseAbsorbed()
	}
	if log == nil {
		log = &Log{db: s.logs, group: uint32(id), sync: s.logSync}
	}
	if err := errors.Join(log.drop(), s.dropState(log, id)); err != nil {
		return fmt.Errorf("storage: drop shard %d: %w", id, noSpace(err))
	}
	return nil
}

// drop removes the replica's entries and stable values, and writes a marker that its state must be removed too. Stable
// values whose names contain a slash, such as "raft/CurrentTerm", belong to the replica. The others belong to the node,
// which stores them in the log of group 0, and are preserved.
func (l *Log) drop() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	batch := pebbleOf(l.db).NewBatch()
	defer batch.Close()
	entries, values := within(l.key(logEntry)), within(l.key(logStable))
	if err := batch.DeleteRange(entries.low, entries.high, nil); err != nil {
		return err
	}
	for kv, err := range scan(l.db, values) {
		if err != nil {
			return err
		}
		if bytes.IndexByte(kv.key[len(values.low):], '/') < 0 {
			continue
		}
		if err := batch.Delete(kv.key, nil); err != nil {
			return err
		}
	}
	if err := batch.Set(l.key(logDropped), nil, nil); err != nil {
		return err
	}
	l.known, l.first, l.last = false, 0, 0
	return batch.Commit(l.sync)
}

// dropState removes the shard's state and then the drop marker.
func (s *Store) dropState(log *Log, id ShardID) error {
	kept, found, err := s.readShardMeta(id)
	if err != nil {
		return err
	}
	spans := localSpans(id)
	if found {
		spans = append(spans, replicatedSpans(id, &kept.Bounds)...)
	} else if empty, err := s.empty(spans); err != nil || empty {
		return errors.Join(err, s.fs.RemoveAll(s.importDir(id)), s.logs.Delete(log.key(logDropped), s.logSync))
	}
	var slots slotSet
	if found {
		slots = slotRange(kept.Low, kept.High)
	}
	if err := s.deleteState(spans, slots); err != nil {
		return err
	}
	s.reads.forget()
	s.sketches.forget(id)
	if err := errors.Join(s.state.Flush(), s.fs.RemoveAll(s.importDir(id))); err != nil {
		return err
	}
	return s.logs.Delete(log.key(logDropped), s.logSync)
}

// deleteState deletes the spans of a shard that has the given slots.
func (s *Store) deleteState(spans []span, slots slotSet) error {
	s.directory.lock.acquire()
	defer s.directory.lock.release()
	batch := pebbleOf(s.state).NewBatch()
	defer batch.Close()
	for _, r := range spans {
		if err := batch.DeleteRange(r.low, r.high, nil); err != nil {
			return err
		}
	}
	if complete := s.directory.invalidate(slots); complete != nil {
		if err := batch.Set(completeSlotsKey(), complete, nil); err != nil {
			return err
		}
	}
	return batch.Commit(pebble.NoSync)
}

// empty reports whether the spans contain no keys. It lets dropState skip a flush, which would dominate the cost of
// adding a new replica.
func (s *Store) empty(spans []span) (bool, error) {
	for _, r := range spans {
		for _, err := range scan(s.state, r) {
			return false, err
		}
	}
	return true, nil
}
