package adapter

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// Postpone moves a record's timer. Its version, time and other postings stay the same.
func Postpone(tx *txn.Tx, key record.Key, until time.Time) error {
	view, isView := tx.Untracked().(*cluster.View)
	if !isView || view.State() == nil {
		return errors.New("backend: a timer needs a local view")
	}
	rec, _, recordErr := tx.Get(key)
	document, postings, _, postingsErr := view.State().SearchRecord(key)
	postings = slices.DeleteFunc(postings, func(p record.Posting) bool { return p.Field == record.FieldDue })
	tx.BlindWrite(record.Write{
		Key: key, Version: rec.Version, Reindexes: rec.Index,
		Attributes: bytes.Clone(rec.Attributes), Body: bytes.Clone(rec.Body),
		Document: document, Postings: append(postings, record.Due(until)),
	})
	return cmp.Or(recordErr, postingsErr)
}
