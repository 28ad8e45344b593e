package demographics

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// backfills returns the backfills that upgrade patients stored by earlier releases.
func backfills() []service.Backfill {
	return []service.Backfill{
		{Name: "merges", Table: record.Demographics, Update: func(rec record.Record) (record.Subject, txn.Func) {
			old := fhir.Number(rec.Key.Subject)
			retained, merged := people.SupersededBy(rec)
			if !merged {
				return "", nil
			}
			return record.Subject(retained), func(tx *txn.Tx) error { return RecordMerge(tx, old, retained) }
		}},
		{Name: "restrictions", Table: record.Demographics, Update: func(rec record.Record) (record.Subject, txn.Func) {
			retained, merged := people.SupersededBy(rec)
			standing, err := people.AccessStatusOf(rec)
			if !merged || err != nil || standing.Security == people.Unrestricted {
				return "", nil
			}
			return record.Subject(retained), func(tx *txn.Tx) error { return Restrict(tx, retained, standing.Security) }
		}},
		{Name: "people", Table: record.Demographics, Update: backfillRepair},
		{Name: "identifiers", Since: versions.Release11, Table: record.Demographics, Update: backfillIdentifier},
		{Name: people.UnusualBackfill, Table: record.Demographics, Update: func(rec record.Record) (record.Subject, txn.Func) {
			if standing, err := people.AccessStatusOf(rec); err != nil || !standing.IsUnusual() {
				return "", nil
			}
			return rec.Key.Subject, func(tx *txn.Tx) error { return reindex(tx, rec.Key) }
		}},
		{Name: people.ConcealedBackfill, Table: record.Demographics, Update: backfillConcealed},
	}
}

// backfillRepair normalises a Patient.
func backfillRepair(rec record.Record) (record.Subject, txn.Func) {
	if IsNormalised(rec) {
		return "", nil
	}
	return rec.Key.Subject, func(tx *txn.Tx) error { return Repair(tx, fhir.Number(rec.Key.Subject)) }
}

// backfillIdentifier is backfillRepair for the Patients that lack their NHS number as the first identifier.
func backfillIdentifier(rec record.Record) (record.Subject, txn.Func) {
	if hasNumberFirst(rec) {
		return "", nil
	}
	return backfillRepair(rec)
}

// backfillConcealed gives a restricted, merged or invalidated patient the posting that says so.
func backfillConcealed(rec record.Record) (record.Subject, txn.Func) {
	if standing, err := people.AccessStatusOf(rec); err != nil || !standing.IsConcealed() {
		return "", nil
	}
	return rec.Key.Subject, func(tx *txn.Tx) error { return reindex(tx, rec.Key) }
}

// reindex rebuilds a patient's search document and postings, keeping the record's version and time.
func reindex(tx *txn.Tx, key record.Key) error {
	rec, found, err := tx.Get(key)
	if err != nil || !found {
		return err
	}
	w := record.Write{Key: key, Version: rec.Version, Reindexes: rec.Index, Attributes: rec.Attributes, Body: rec.Body}
	if w.Document, err = StoredDocument(tx.Untracked(), rec, time.UnixMicro(rec.Time)); err == nil {
		err = addPostings(&w)
	}
	tx.Put(w)
	return err
}
