package storage

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// A shard's index queue continues a search index: the two together have all of the shard. A note of the node says which index
// that is. A state without the note has to be indexed anew, so a copy from another node is, which brings no notes.
//
// A split and a merge hand the note on in their own batch, with what the queue still has of the slots that change hands. The
// documents in the index stay as they are.

// continuesNote holds the generation that it is valid for, and the name of the index.
const continuesNote = "index.continues"

// maxCarried bounds the elements that a split or a merge hands on. With more the note is not, and the slots are indexed anew.
const maxCarried = 50_000

// QueueContinues returns the name of the search index that has all of the shard but what its queue has; "" for none.
func (s *Shard) QueueContinues() (string, error) { return continued(s.db, s.id, s.Bounds().Generation) }

// SetQueueContinues notes that name, unless the shard has another generation by now.
func (s *Shard) SetQueueContinues(name string, generation uint32) error {
	return s.SetLocal(continuesNote, continuesValue(name, generation))
}

func continuesValue(name string, generation uint32) []byte {
	return append(binary.BigEndian.AppendUint32(nil, generation), name...)
}

func continuesKey(id ShardID) []byte {
	return append(appendSpace(nil, spaceLocal, id), continuesNote...)
}

func continued(from pebble.Reader, id ShardID, generation uint32) (string, error) {
	note, closer, err := from.Get(continuesKey(id))
	if errors.Is(err, pebble.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer closer.Close()
	name, valid := bytes.CutPrefix(note, continuesValue("", generation))
	if !valid {
		return "", nil
	}
	return string(name), nil
}

// giveQueue is the part of a split. The old shard's reader passes over what it has given away.
func (a *applier) giveQueue(born *Bounds) error {
	name, err := continued(a.reader, a.shard.id, born.Generation-1)
	if name == "" {
		return err
	}
	note := continuesValue(name, born.Generation)
	carried, _, err := a.carried(a.shard.id, born)
	if err == nil && len(carried) <= maxCarried {
		for i, value := range carried {
			err = errors.Join(err, a.batch.Set(appendIndexed(nil, spaceQueue, a.next.Gave, a.next.index, uint32(i)), value, nil))
		}
		err = errors.Join(err, a.batch.Set(continuesKey(a.next.Gave), note, nil))
	}
	return errors.Join(err, a.batch.Set(continuesKey(a.shard.id), note, nil))
}

// takeQueue is the part of a merge. A wipe that waits in either queue would empty both halves, so then nothing is handed on.
func (a *applier) takeQueue(generation uint32, other *Shard) error {
	name, err := continued(a.reader, a.shard.id, generation)
	if name == "" {
		return err
	}
	if same, err := continued(a.reader, other.id, other.Bounds().Generation); same != name {
		return err
	}
	for kv, err := range scan(a.reader, spaceSpan(spaceQueue, a.shard.id)) {
		if err != nil || kv.value[0] == queuedWipe {
			return err
		}
		break // a wipe removes all before it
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
	return a.batch.Set(continuesKey(a.shard.id), continuesValue(name, a.next.Generation), nil)
}

// carried returns the elements of a shard's queue that are about some slots, and one more than maxCarried at most.
func (a *applier) carried(from ShardID, slots *Bounds) (values [][]byte, wipes bool, err error) {
	for kv, err := range scan(a.reader, spaceSpan(spaceQueue, from)) {
		if err != nil {
			return nil, false, err
		}
		q, err := cutQueued(kv.key, kv.value)
		if err != nil {
			return nil, false, err
		}
		if wipes = wipes || q.Wipe; q.Wipe || slots.Owns(q.Key.Slot()) {
			if values = append(values, bytes.Clone(kv.value)); len(values) > maxCarried {
				break
			}
		}
	}
	return values, wipes, nil
}
