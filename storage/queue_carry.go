package storage

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// A shard's index queue holds the changes since some base search index, so that together they cover the whole shard. A
// node-local value names that index. A shard without the value must be reindexed; this includes one installed from a
// snapshot, which carries no local values.
//
// A split or merge passes the value on in its own batch, along with the queue entries for the slots that move. The
// indexed documents are unaffected.

// queueBaseName names the local value that holds a shard generation and the base index for that generation.
const queueBaseName = "index.continues"

// maxCarried limits the queue entries that a split or merge passes on. Above it, the slots are reindexed instead.
const maxCarried = 50_000

// QueueBaseName returns the name of the search index that, together with the queue, covers the whole shard. It returns
// "" if there is none.
func (s *Shard) QueueBaseName() (string, error) {
	return readQueueBase(s.db, s.id, s.Bounds().Generation)
}

// SetQueueBaseName sets the name returned by QueueBaseName. It has effect only while the shard has the given
// generation.
func (s *Shard) SetQueueBaseName(name string, generation uint32) error {
	return s.SetLocal(queueBaseName, queueBaseValue(name, generation))
}

func queueBaseValue(name string, generation uint32) []byte {
	return append(binary.BigEndian.AppendUint32(nil, generation), name...)
}

func queueBaseKey(id ShardID) []byte {
	return append(appendSpace(nil, spaceLocal, id), queueBaseName...)
}

func readQueueBase(from keyReader, id ShardID, generation uint32) (string, error) {
	note, closer, err := from.Get(queueBaseKey(id))
	if errors.Is(err, pebble.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer closer.Close()
	name, valid := bytes.CutPrefix(note, queueBaseValue("", generation))
	if !valid {
		return "", nil
	}
	return string(name), nil
}

// giveQueue copies the new shard's queue entries during a split. The old shard's consumer skips the originals.
func (a *applier) giveQueue(born *Bounds) error {
	name, err := readQueueBase(a.reader, a.shard.id, born.Generation-1)
	if name == "" {
		return err
	}
	note := queueBaseValue(name, born.Generation)
	carried, _, err := a.carried(a.shard.id, born)
	if err == nil && len(carried) <= maxCarried {
		for i, value := range carried {
			err = errors.Join(err, a.batch.Set(appendIndexed(nil, spaceQueue, a.next.SplitChild, a.next.index, uint32(i)), value, nil))
		}
		err = errors.Join(err, a.batch.Set(queueBaseKey(a.next.SplitChild), note, nil))
	}
	return errors.Join(err, a.batch.Set(queueBaseKey(a.shard.id), note, nil))
}

// takeQueue copies the absorbed shard's queue during a merge. It does nothing if either queue holds a wipe, which would
// clear both halves.
func (a *applier) takeQueue(generation uint32, other *Shard) error {
	name, err := readQueueBase(a.reader, a.shard.id, generation)
	if name == "" {
		return err
	}
	if same, err := readQueueBase(a.reader, other.id, other.Bounds().Generation); same != name {
		return err
	}
	for kv, err := range scan(a.reader, spaceSpan(spaceQueue, a.shard.id)) {
		if err != nil || kv.value[0] == queuedWipe {
			return err
		}
		break // a wipe is always the first entry
	}
	carried, wipes, err := a.carried(other.id, other.Bounds())
	if err != nil || wipes || len(carried) > maxCarried {
		return err
	}
	for _, value := range carried {
		if err := a.putOrdered(spaceQueue, "", &a.queued, value); err != nil {
			return err
		}
	}
	return a.batch.Set(queueBaseKey(a.shard.id), queueBaseValue(name, a.next.Generation), nil)
}

// carried returns up to maxCarried+1 of a shard's queue entries for the given slots, and reports whether they include a
// wipe.
func (a *applier) carried(from ShardID, slots *Bounds) (values [][]byte, wipes bool, err error) {
	for kv, err := range scan(a.reader, spaceSpan(spaceQueue, from)) {
		if err != nil {
			return nil, false, err
		}
		q, err := cutQueued(kv.key, kv.value)
		if err != nil {
			return nil, false, err
		}
		wipes = wipes || q.Wipe
		if q.Wipe || slots.Owns(q.Key.Slot()) {
			if values = append(values, bytes.Clone(kv.value)); len(values) > maxCarried {
				break
			}
		}
	}
	return values, wipes, nil
}
