package demographics

import (
	"bytes"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Earlier releases stored loaded patients without normalising them. Indexing compensates for most of that without
// changing the Patient. But search results omit names without a suitable use, addresses without a use, and deaths
// without a date, and national clients read the NHS number only in the first identifier. Repair normalises those.

// IsNormalised reports whether Repair would leave a Patient unchanged.
func IsNormalised(rec record.Record) bool {
	patient, err := fhir.ParseJSON(rec.Body)
	if err != nil {
		return true // it cannot be repaired
	}
	before := patient.JSON()
	repair(patient, nil)
	return bytes.Equal(before, patient.JSON())
}

// hasNumberFirst is a cheap test for the Patients whose identifiers need no repair, as nearly all do not.
func hasNumberFirst(rec record.Record) bool {
	first := gjson.GetBytes(rec.Body, "identifier.0")
	return first.Get("system").Str == people.NumberSystem && first.Get("value").Str == string(rec.Key.Subject) &&
		first.Get("use").Str != "old"
}

// Repair writes a normalised version of a Patient, if necessary. It emits no events, because the patient's details have
// not changed.
func Repair(tx *txn.Tx, n fhir.Number) error {
	rec, found, err := tx.Get(people.Key(n))
	if err != nil || !found || IsNormalised(rec) {
		return err
	}
	_, err = rewrite(tx, rec, tx.NextVersion(rec.Key, rec.Version), repair)
	return err
}

func repair(patient *fhir.Value, _ *Register) {
	f := seedForm{Seed: &Seed{}, patient: patient}
	_ = f.readDeath() // an invalid value is left unchanged
	f.nameUses()
	n, valid := fhir.ParseNumber(patient.Get("id").Str())
	if identifiers := patient.Get("identifier"); valid && (identifiers == nil || isArray(identifiers)) {
		putNumberFirst(patient, n)
	}
}
