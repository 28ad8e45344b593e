package shard

import (
	"encoding/binary"
	"slices"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// droppedNote is this node's note of how far the store's index queue was dropped.
const droppedNote = "index.dropped"

// refill brings the search index from the position that it has on disk up to what
// is applied, before the replica serves. The store's queue has what the index may
// have lost; where the index lost more (its folder was removed) it is rebuilt from
// state, beside what the replica does.
func (r Feeder) refill() error {
	r.Fed.Store(r.State.AppliedIndex()) // nothing is applied before the group is joined
	if r.index == nil {
		return nil
	}
	from := r.index.Indexed(uint16(r.ID))
	dropped, err := r.State.Local(droppedNote)
	if err != nil {
		return err
	}
	unfinished, err := r.State.Local(rebuildNote)
	if err != nil {
		return err
	}
	absorbed, err := r.State.Local(storage.AbsorbedNote)
	if err != nil {
		return err
	}
	if to, _ := binary.Uvarint(dropped); from < to || len(unfinished) > 0 || len(absorbed) > 0 {
		if err := r.State.SetLocal(rebuildNote, []byte{1}); err != nil {
			return err
		}
		r.BeginRebuild()
		return nil
	}
	noted, err := r.State.Local(generationNote)
	if err != nil {
		return err
	}
	generation, _ := binary.Uvarint(noted)
	r.indexed.Store(uint32(generation))
	r.Searchable.Store(true)
	var updates []index.Update
	for queued, err := range r.State.Queue(from, r.State.AppliedIndex()) {
		if err != nil {
			return err
		}
		if queued.Wipe {
			updates = append(updates, index.Update{Shard: uint16(r.ID), Index: queued.Index, Wipe: true})
		} else if profile := r.Host.Profiles[queued.Key.Table]; profile != nil {
			updates = append(updates, index.Update{
				Shard: uint16(r.ID), Index: queued.Index, ID: DocumentID(queued.Key),
				Profile: profile.Number, Document: index.Document(queued.Document),
			})
		}
		// What is refilled is applied, so no Admit can hold it up; it is given on in portions
		// to let bleve start before the last is read.
		if len(updates) >= refillPortion && queued.Index != updates[len(updates)-1].Index {
			if err := r.index.Append(updates); err != nil {
				return err
			}
			updates = updates[:0]
		}
	}
	return r.index.Append(updates)
}

const refillPortion = 5000

// updatesOf lists what a mutation changes in the search index, appended to
// updates. Only tables with a profile are searched, and a document that is what it was
// is not indexed again.
func (r Feeder) updatesOf(updates []index.Update, result record.Result, m *record.Mutation) []index.Update {
	for i := range m.Writes {
		w := &m.Writes[i]
		profile := r.Host.Profiles[w.Key.Table]
		if profile == nil || w.SameDocument != 0 || i < record.SameDocuments && result.SameDocument&(1<<i) != 0 {
			continue
		}
		update := index.Update{Shard: uint16(r.ID), Index: result.Index, ID: DocumentID(w.Key), Profile: profile.Number}
		if w.Version != 0 {
			// A copy, so that the queue does not hold on to the whole entry.
			update.Document = slices.Clone(w.Document)
		}
		updates = append(updates, update)
	}
	return updates
}
