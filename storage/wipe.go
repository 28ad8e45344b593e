package storage

import (
	"bytes"
	"errors"
	"slices"

	"vertebra/storage/record"
)

// wipe removes all the shard's data except the tables in keep, with their search documents and postings. It resets the
// shard's time, because a sandbox reset moves the clock back, and raises the floor to the current index, because older
// views can no longer be served.
func (a *applier) wipe(keep []record.Table) error {
	if err := a.closeIterator(); err != nil { // it would still see the dropped keys
		return err
	}
	for a.next.Folding() {
		if err := a.fold(); err != nil {
			return err
		}
	}
	a.shard.releaseAbsorbed()
	keep = slices.Sorted(slices.Values(keep))
	// Search documents always share the fate of their records.
	keep = slices.DeleteFunc(keep, func(t record.Table) bool { return t == record.Documents })
	beside, err := a.wipeRecords(keep)
	if err != nil {
		return err
	}
	if err := errors.Join(a.wipeDirectory(), a.wipeSpaces(keep)); err != nil {
		return err
	}
	for k := range a.heads {
		if _, kept := slices.BinarySearch(keep, tableOf([]byte(k))); !kept {
			delete(a.heads, k)
		}
	}
	clear(a.outcomes)
	a.written, a.wiped = nil, true // do not cache the entry's earlier writes
	a.next.time, a.next.floor = 0, a.next.index
	if err := a.putQueued(queuedWipe, record.Key{}, nil); err != nil {
		return err
	}
	for _, b := range slices.Backward(beside) { // newest last, so that its covering postings win
		if err := a.restore(b); err != nil {
			return err
		}
	}
	return nil
}

// wipeRecords deletes the tables not in keep, using one range deletion per gap. It returns the search documents of the
// surviving records, which the caller must restore.
func (a *applier) wipeRecords(keep []record.Table) (beside []keptDocument, err error) {
	all := slotSpan(a.next.Low, a.next.High)
	if len(keep) == 0 {
		return nil, a.batch.DeleteRange(all.low, all.high, nil)
	}
	it, err := a.reader.NewIter(all.options())
	if err != nil {
		return nil, err
	}
	defer it.Close()
	from := all.low
	for ok := it.SeekGE(appendSlotTable(nil, a.next.Low, keep[0])); ok; {
		slot, table := slotOf(it.Key()), tableOf(it.Key())
		if _, kept := slices.BinarySearch(keep, table); !kept {
			ok = it.SeekGE(nextKept(slot, table, keep))
			continue
		}
		stays := within(appendSlotTable(nil, slot, table))
		if err := a.batch.DeleteRange(from, stays.low, nil); err != nil {
			return nil, err
		}
		if beside, err = a.appendKeptDocuments(beside, stays); err != nil {
			return nil, err
		}
		from = stays.high
		ok = it.SeekGE(from)
	}
	if err := it.Error(); err != nil {
		return nil, err
	}
	return beside, a.batch.DeleteRange(from, all.high, nil)
}

// nextKept returns the first possible key of a table in keep after the given slot and table.
func nextKept(slot record.Slot, table record.Table, keep []record.Table) []byte {
	for _, t := range keep {
		if t > table {
			return appendSlotTable(nil, slot, t)
		}
	}
	return appendSlotTable(nil, slot+1, keep[0])
}

// keptDocument is the search document of a version that survives a wipe.
type keptDocument struct {
	key    record.Key
	index  uint64
	value  []byte
	newest bool
}

func (a *applier) appendKeptDocuments(out []keptDocument, stays span) ([]keptDocument, error) {
	docs, err := a.reader.NewIter(nil)
	if err != nil {
		return nil, err
	}
	defer docs.Close()
	var last []byte
	for kv, err := range scan(a.reader, stays) {
		if err != nil {
			return nil, err
		}
		newest := !bytes.Equal(last, kv.key[:len(kv.key)-versionLen])
		last = append(last[:0], kv.key[:len(kv.key)-versionLen]...)
		h, _, _, err := cutVersionValue(kv.value)
		if err != nil {
			return nil, err
		}
		if h.flags&(flagDocument|flagNoDocument) == 0 {
			continue
		}
		k, index, err := cutRecord(kv.key)
		if err != nil {
			return nil, err
		}
		if docs.SeekPrefixGE(appendVersion(appendRecord(nil, documentKey(k)), index)) {
			out = append(out, keptDocument{key: k, index: index, value: cloned(docs.Value()), newest: newest})
		}
	}
	return out, docs.Error()
}

// restore rewrites a surviving version's document and postings, which lay in the deleted ranges.
func (a *applier) restore(b keptDocument) error {
	d, err := cutDocumentValue(b.value)
	if err != nil {
		return err
	}
	key := appendVersion(appendRecord(nil, documentKey(b.key)), b.index)
	if err := a.batch.Set(key, b.value, nil); err != nil {
		return err
	}
	for _, p := range d.postings {
		var cover []byte
		if b.newest && p.Covers {
			cover = d.appendCover(nil, b.index)
		}
		if err := errors.Join(a.setPosting(b.key, p, cover), a.addToDirectory(b.key, p)); err != nil {
			return err
		}
	}
	if !b.newest || len(d.document) == 0 {
		return nil
	}
	return a.putQueued(queuedDocument, b.key, d.document)
}

// wipeSpaces clears the per-shard key spaces, except for entries that belong to surviving records.
func (a *applier) wipeSpaces(keep []record.Table) error {
	spaces := []byte{spacePosting, spaceQueue}
	if !slices.Contains(keep, record.Events) {
		spaces = append(spaces, spaceEvent)
	}
	if !slices.Contains(keep, record.Outcomes) {
		spaces = append(spaces, spaceExpiry)
	}
	if len(keep) == 0 {
		spaces = append(spaces, spaceGarbage)
	}
	for _, space := range spaces {
		s := spaceSpan(space, a.shard.id)
		err := a.batch.DeleteRange(s.low, s.high, nil)
		copies := spaceSpan(space, a.next.PendingChild)
		if err == nil && a.next.PendingChild != 0 {
			err = a.batch.DeleteRange(copies.low, copies.high, nil)
		}
		if err != nil {
			return err
		}
	}
	if len(keep) == 0 {
		return nil
	}
	for kv, err := range scan(a.reader, spaceSpan(spaceGarbage, a.shard.id)) {
		if err != nil {
			return err
		}
		g, err := cutGarbage(kv.value)
		if err != nil {
			return err
		}
		if _, kept := slices.BinarySearch(keep, g.key.Table); kept {
			continue
		}
		if err := a.delete(g.key.Subject, kv.key); err != nil {
			return err
		}
	}
	return nil
}
