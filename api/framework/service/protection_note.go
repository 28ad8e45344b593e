package service

import (
	"crypto/sha256"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ProtectedTables holds the record types that have a [Protection], by their tables.
//
// A change is a protection if a restore to the moment before it would reapply any of it. Its transaction leaves a note,
// from which the retention service copies the record to the register in the control group. The backup service copies
// the register to the archives. The change itself thus waits for neither.
type ProtectedTables map[record.Table]RecordType

// Protected selects the record types that have a Protection.
func Protected(types ...RecordType) ProtectedTables {
	tables := ProtectedTables{}
	for _, t := range types {
		if t.Reapply != nil {
			tables[t.Table] = t
		}
	}
	return tables
}

// Note adds a note to a transaction for each of its writes that is a protection. It requires versions.Release11.
func (p ProtectedTables) Note(tx *txn.Tx, now time.Time) error {
	for _, w := range tx.Pending().Writes {
		protects, err := p.protects(tx.Untracked(), w)
		if err != nil {
			return err
		}
		if !protects {
			continue
		}
		body := append([]byte{byte(w.Key.Table)}, w.Key.Rest...)
		digest := sha256.Sum256(body) // the body may be too long for a key
		key := record.Key{Subject: w.Key.Subject, Table: record.Protections, Rest: string(digest[:16])}
		if _, isNoted := tx.Tracked(key); !isNoted {
			tx.Put(record.Write{Key: key, Body: body, Postings: []record.Posting{record.Due(now)}})
		}
	}
	return nil
}

// protects reports whether a write is a protection. before is the snapshot of its transaction.
func (p ProtectedTables) protects(before record.Reader, w record.Write) (bool, error) {
	kind, isProtected := p[w.Key.Table]
	later := record.Record{Key: w.Key, Version: w.Version, Attributes: w.Attributes, Body: w.Body}
	if !isProtected || !canReapply(later) {
		return false, nil
	}
	reapplied, err := txn.Run(before, w.Key.Subject, func(tx *txn.Tx) error { return kind.Reapply(tx, later) })
	return !reapplied.IsZero(), err
}

// canReapply reports whether a Protection accepts a version. A deletion counts only in the control group.
func canReapply(later record.Record) bool {
	return later.Version != 0 || later.Key.Subject.Slot() == record.ControlSlot
}

// Noted returns the JSON of the record.Protection to register for a note, or nil if there is none. It has the current
// version of the record, which includes the noted change unless a later one has undone it.
func (p ProtectedTables) Noted(r record.Reader, key record.Key) ([]byte, error) {
	note, found, err := r.Get(key)
	if err != nil || !found {
		return nil, err
	}
	if len(note.Body) == 0 {
		return nil, txn.ErrCorrupt
	}
	noted := record.Key{Subject: key.Subject, Table: record.Table(note.Body[0]), Rest: string(note.Body[1:])}
	later, found, err := r.Get(noted)
	if err != nil {
		return nil, err
	}
	if !found {
		later = record.Record{Index: note.Index, Time: note.Time}
	}
	later.Key = noted
	if !canReapply(later) {
		return nil, nil
	}
	if reduce := p[noted.Table].ReapplyReads; reduce != nil {
		if later, err = reduce(later); err != nil {
			return nil, err
		}
	}
	return record.EncodeProtection(later)
}
