package people

import (
	"bytes"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Version is one version of a stored Patient, with its fields located. The zero value stands for no Patient.
type Version struct {
	// ID is the version of the record.
	ID uint64
	AccessStatus
	Fields
}

// VersionOf locates the fields of a stored Patient by its outline, and scans only a Patient that has none. If the
// attributes are corrupt, it returns ErrCorrupt and a Version without a status.
func VersionOf(rec record.Record) (Version, error) {
	a, err := ReadAttributes(rec)
	v := Version{ID: rec.Version, AccessStatus: a.AccessStatus}
	if len(a.Outline) == 0 {
		v.Fields = FieldsOf(rec.Body)
	}
	for field, value := range fhir.OutlinedFields(rec.Body, a.Outline) {
		v.set(field, value)
	}
	return v, err
}

// Change describes a write of a Patient.
type Change struct {
	Number fhir.Number
	// Before is zero for a new patient.
	Before, After Version
}

// NewChange describes the write that replaces a record, which may be zero.
func NewChange(before record.Record, w record.Write) (c Change, err error) {
	c.Number = fhir.Number(w.Key.Subject)
	if before.Version != 0 {
		c.Before, _ = VersionOf(before) // a corrupt record can be replaced
	}
	c.After, err = VersionOf(record.Record{Version: w.Version, Attributes: w.Attributes, Body: w.Body})
	return c, err
}

// Changes describes the Patients that a transaction has written, apart from deletions. It makes the replaced versions
// preconditions, and reads nothing for a patient whom the transaction knows to be new.
func Changes(tx *txn.Tx) (changes []Change, err error) {
	for _, w := range tx.Pending().Writes {
		if w.Key.Table != record.Demographics || w.Version == 0 {
			continue
		}
		var before record.Record
		if tx.Version(w.Key) != 0 {
			if before, _, err = tx.Untracked().Get(w.Key); err != nil {
				return nil, err
			}
		}
		c, err := NewChange(before, w)
		if err != nil {
			return nil, err
		}
		changes = append(changes, c)
	}
	return changes, nil
}

// Nominations reports whether the nominations have changed, and if so, how.
func (c *Change) Nominations() (_ NominationChange, changed bool) {
	if bytes.Equal(c.Before.extensions, c.After.extensions) {
		return NominationChange{}, false
	}
	change := NominationChange{From: c.Before.Nominations(), To: c.After.Nominations()}
	return change, change.From != change.To
}
