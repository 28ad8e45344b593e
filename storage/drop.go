package storage

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// DropShard removes a shard from this node: its state, the node's notes on it, an
// import under way, and the log and stable values of the group with the same number,
// so that it can come back as a new replica that has voted for nobody. It is durable
// when it returns, and finished by Open when a crash comes between: the two databases
// cannot be written in one step, and a state without the log that goes with it, or the
// other way round, must never be taken for a replica.
//
// Nothing may be applied to the shard or appended to its log any more. Views and
// snapshots made before go on; new ones get ErrDropped.
//
// Of a shard that was absorbed only the log and the node's own keys are left. The caller has flushed the merge: a crash must not
// find the frozen state with word that it is to be removed.
func (s *Store) DropShard(id ShardID) error {
	s.merging.RLock()
	defer s.merging.RUnlock()
	s.mu.Lock()
	shard, log := s.shards[id], s.byGroup[uint32(id)]
	delete(s.shards, id)
	s.mu.Unlock()
	if shard != nil {
		shard.dropped.Store(true)
		shard.releaseTaken()
	}
	if log == nil {
		log = &Log{db: s.logs, group: uint32(id), sync: s.logSync}
	}
	if err := errors.Join(log.drop(), s.dropState(log, id)); err != nil {
		return fmt.Errorf("storage: drop shard %d: %w", id, noSpace(err))
	}
	return nil
}

// drop removes the replica's part of the log and leaves word that the state is to
// follow. A name with a slash in it, such as "raft/CurrentTerm", is the replica's; one
// without is the node's, which keeps its own few values in the log of group 0: those stay.
func (l *Log) drop() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	batch := l.db.NewBatch()
	defer batch.Close()
	entries, values := within(l.key(logEntry)), within(l.key(logStable))
	if err := batch.DeleteRange(entries.low, entries.high, nil); err != nil {
		return err
	}
	for kv, err := range scan(l.db, values) { // few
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

// dropState removes the state and then the word that it is to be removed.
func (s *Store) dropState(log *Log, id ShardID) error {
	kept, found, err := s.keptOf(id)
	if err != nil {
		return err
	}
	spans := ownSpans(id)
	if found {
		spans = append(spans, sharedSpans(id, &kept.Bounds)...)
	} else if empty, err := s.empty(spans); err != nil || empty {
		return errors.Join(err, s.fs.RemoveAll(s.importDir(id)), s.logs.Delete(log.key(logDropped), s.logSync))
	}
	batch := s.state.NewBatch()
	defer batch.Close()
	for _, r := range spans {
		if err := batch.DeleteRange(r.low, r.high, nil); err != nil {
			return err
		}
	}
	if err := batch.Commit(pebble.NoSync); err != nil {
		return err
	}
	s.reads.forget()
	if err := errors.Join(s.state.Flush(), s.fs.RemoveAll(s.importDir(id))); err != nil {
		return err
	}
	return s.logs.Delete(log.key(logDropped), s.logSync)
}

// empty reports whether there is nothing in any of some spans: then nothing has to be flushed,
// which costs a node that is given a shard for the first time more than the rest of it.
func (s *Store) empty(spans []span) (bool, error) {
	for _, r := range spans {
		for _, err := range scan(s.state, r) {
			return false, err
		}
	}
	return true, nil
}
