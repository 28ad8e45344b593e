package prescriptions

import (
	"bytes"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// VisibleBackfill is the stored name of the backfill that runs BackfillVisible.
const VisibleBackfill = "visible-prescriptions"

// visible selects the prescriptions that are not deleted. Only those have a posting, which needs no labels.
var visible = &record.Selection{Table: record.Prescriptions, Backfill: VisibleBackfill}

// BackfillVisible returns a transaction function that gives a prescription of a release before 0.5 the posting by which
// All finds it, and keeps its version and time. It returns nil for a deleted prescription.
func BackfillVisible(rec record.Record) txn.Func {
	if p, err := parse(rec); err == nil && !p.Deleted.IsZero() {
		return nil
	}
	key := rec.Key
	return func(tx *txn.Tx) error {
		now, found, err := tx.Get(key)
		if err != nil || !found {
			return err
		}
		w := record.Write{
			Key: key, Version: now.Version, Reindexes: now.Index,
			Attributes: bytes.Clone(now.Attributes), Body: bytes.Clone(now.Body),
		}
		if p, err := parse(now); err == nil {
			p.addPostings(&w)
		} else { // the trackers must go on reporting the damage
			w.Postings = []record.Posting{record.Labelled(key)}
		}
		tx.Put(w)
		return nil
	}
}
