package service

import (
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ProtectedTables holds the record types that have a [Protection], by their tables.
//
// A change is a protection if a restore to the moment before it would reapply any of it. Its transaction leaves a note,
// from which the retention service copies the record to the register in the control group. The backup service copies
// the register to the archives. The change itself thus waits for neither.
//
// A merge leaves a note too, because it extends the protections of each number to the others; see [Sharing].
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

// Note adds a note to a transaction for each of its writes that is a protection or a merge. patients describes its writes
// of Patients. It requires versions.Release11.
func (p ProtectedTables) Note(tx *txn.Tx, now time.Time, patients ...people.Change) error {
	if createsNewIdentity(tx) {
		// Its protections are copies, which are lost only together with its Patient. Recording them just after the end of
		// the former identity would link the two numbers.
		return nil
	}
	for _, w := range tx.Pending().Writes {
		// Most writes of a Patient take nothing away, which this shows without a read.
		if w.Key.Table == record.Demographics && !slices.ContainsFunc(patients, changesAccess) {
			continue
		}
		protects, err := p.protects(tx.Untracked(), w)
		if err != nil {
			return err
		}
		if protects {
			putNote(tx, w.Key, now)
		}
	}
	for i := range patients {
		was, is := patients[i].Before.Status, patients[i].After.Status
		if _, merged := is.Merge(); merged && is != was {
			putNote(tx, record.Key{Subject: record.Subject(patients[i].Number), Table: people.MergeListTable}, now)
		}
	}
	return nil
}

// createsNewIdentity reports whether a transaction creates the Patient of a new identity.
func createsNewIdentity(tx *txn.Tx) bool {
	link := people.FormerIdentityKey(fhir.Number(tx.Subject()))
	return slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool { return w.Key == link })
}

// changesAccess reports whether a write changes the status or the confidentiality of an existing Patient.
func changesAccess(c people.Change) bool {
	return c.Before.ID != 0 && c.Before.AccessStatus != c.After.AccessStatus
}

// putNote adds a note of a record to a transaction that has none.
func putNote(tx *txn.Tx, of record.Key, now time.Time) {
	note := record.ProtectionNote(of, now)
	if _, isNoted := tx.Tracked(note.Key); !isNoted {
		tx.Put(note)
	}
}

// protects reports whether a write is a protection. before is the snapshot of its transaction.
func (p ProtectedTables) protects(before record.Reader, w record.Write) (bool, error) {
	kind, isProtected := p[w.Key.Table]
	later := record.Record{Key: w.Key, Version: w.Version, Attributes: w.Attributes, Body: w.Body}
	if !isProtected || !kind.canReapply(later) {
		return false, nil
	}
	reapplied, err := txn.Run(before, w.Key.Subject, func(tx *txn.Tx) error { return kind.Reapply(tx, later) })
	return !reapplied.IsZero(), err
}

// canReapply reports whether the type's Protection accepts a version of a record.
func (t RecordType) canReapply(later record.Record) bool {
	return later.Version != 0 || t.ReapplyDeletions || later.Key.Subject.Slot() == record.ControlSlot
}
