package demographics

import (
	"bytes"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Earlier releases stored loaded patients without normalising them. Indexing compensates for most of that without
// changing the Patient. But search results omit names without a suitable use, addresses without a use, and deaths
// without a date, so Repair normalises those.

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
}
