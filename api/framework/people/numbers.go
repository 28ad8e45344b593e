package people

import (
	"fmt"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MaxMerged limits the numbers merged into one patient, because a read must visit each. Real patients have fewer than a
// dozen.
const MaxMerged = 64

// Key returns the key of a Patient record.
func Key(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.Demographics}
}

// SupersededBy returns the number that a stored Patient was merged into. It reports false for a corrupt record.
func SupersededBy(rec record.Record) (by fhir.Number, is bool) {
	standing, err := AccessStatusOf(rec)
	return standing.Status.MergedInto, err == nil && standing.Status.State == Superseded
}

// Holder is the status of an NHS number according to its own Patient record.
type Holder struct {
	Number fhir.Number
	// Known reports that the Patient record exists. Services may also hold data for unknown numbers.
	Known bool
	// Into is the number that this one was merged into, if any.
	Into fhir.Number
	// Invalidated reports that the number has been withdrawn.
	Invalidated bool
	// Security is the record's confidentiality, or 0 if there is no record.
	Security Security
	// Restrictions is the redaction for this patient. It is nil for an unknown number, and for a merged number, to which
	// the survivor's redaction applies.
	Restrictions *Redaction
}

// HolderOf reads the status of an NHS number.
func HolderOf(r record.Reader, n fhir.Number) (Holder, error) {
	h := Holder{Number: n}
	rec, found, err := r.Get(Key(n))
	if err != nil || !found {
		return h, err
	}
	standing, err := AccessStatusOf(rec)
	if err != nil {
		return h, err
	}
	h.Known, h.Security = true, standing.Security
	switch {
	case standing.Status.State == Superseded:
		h.Into = standing.Status.MergedInto
	case standing.Status.State == Invalidated:
		h.Invalidated = true
		if h.Restrictions, err = redactionOf(r, rec, VeryRestricted); err == nil {
			var decision Decision
			decision, err = DecisionOf(r, n)
			h.Restrictions.former = decision.IsFinal()
		}
	case standing.Security != Unrestricted:
		h.Restrictions, err = redactionOf(r, rec, standing.Security)
	}
	return h, err
}

// MergeList lists the numbers that were merged into one number. It is written before the merge itself, which is in another
// shard, because an unlisted merge would hide choices made under the old number. A listed number may since have been
// unmerged or merged elsewhere: its own record is authoritative.
type MergeList struct {
	Of      fhir.Number
	Numbers []fhir.Number
	// Version is 0 if the list does not exist.
	Version uint64
}

// MergeListTable is the table of these lists.
const MergeListTable = record.MergedNumbers

func (n MergeList) key() record.Key {
	return record.Key{Subject: record.Subject(n.Of), Table: MergeListTable}
}

// MergeListOf reads the list of numbers merged into n.
func MergeListOf(r record.Reader, n fhir.Number) (MergeList, error) {
	note := MergeList{Of: n}
	rec, _, err := r.Get(note.key())
	if err != nil {
		return note, err
	}
	if len(rec.Body)%numberBytes != 0 {
		return note, fmt.Errorf("%w: %d bytes of merged numbers", ErrCorrupt, len(rec.Body))
	}
	note.Version = rec.Version
	for at := 0; at < len(rec.Body); at += numberBytes {
		note.Numbers = append(note.Numbers, fhir.Number(rec.Body[at:at+numberBytes]))
	}
	return note, nil
}

// Put stores the list with a new version, even if it is unchanged. It must have been read in the same transaction.
func (n MergeList) Put(tx *txn.Tx) {
	body := make([]byte, 0, len(n.Numbers)*numberBytes)
	for _, old := range n.Numbers {
		body = append(body, old...)
	}
	tx.Put(record.Write{Key: n.key(), Body: body})
}
