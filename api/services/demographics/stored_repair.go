package demographics

import (
	"bytes"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Earlier builds stored people as the file of a load had them. Most of that is made up for by the search record
// (Person.searched), and the Patient stays as clients have read it. But no search answer showed a name without a usual one
// beside it, an address without a use, or a death without its day: Repair gives those the form that a load gives them now.

// IsWhole reports whether a stored person has nothing that Repair would change.
func IsWhole(rec record.Record) bool {
	patient, err := fhir.ParseJSON(rec.Body)
	if err != nil {
		return true // nothing can be done about it
	}
	before := patient.JSON()
	repair(patient, nil)
	return bytes.Equal(before, patient.JSON())
}

// Repair decides what a stored person gets, with a new version. It tells nobody, since nothing happened to the person.
func Repair(tx *txn.Tx, n fhir.Number) error {
	rec, found, err := tx.Get(people.Key(n))
	if err != nil || !found || IsWhole(rec) {
		return err
	}
	_, err = rewrite(tx, rec, rec.Version+1, repair)
	return err
}

func repair(patient *fhir.Value, _ *Register) {
	f := seedForm{Seed: &Seed{}, patient: patient}
	_ = f.readDeath() // dates that cannot be stay as they are
	f.nameUses()
}
