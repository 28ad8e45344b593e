package pointers

import (
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A producer deletes a pointer that was filed under the wrong patient, so a restore must not revive it. Deletions are too
// frequent to pass through the control group, and are found only by comparison with the archive's newest moment.

// deleteAgain is the service.Protection of a pointer. An alias in another slot stays, as after an interrupted Deletion.
func deleteAgain(tx *txn.Tx, later record.Record) error {
	if later.Version != 0 {
		return nil
	}
	p, found, err := load(tx, later.Key.Subject, ID(later.Key.Rest))
	if err != nil {
		return err
	}
	if !found {
		return nil
	}
	return remove(tx, p)
}

// wasWithdrawn reports whether a producer has deleted an absent pointer without replacing it. A superseded one returns,
// because the restore loses its replacement and would otherwise leave the patient with neither.
func wasWithdrawn(a service.Absence) (bool, error) {
	stored, err := decodeAttributes(a.Record.Attributes)
	if err != nil {
		return false, err
	}
	isRegistrars := stored.attempt == (alias.Attempt{}) // it goes back together with the record that it points to
	if a.InSuccessor || isRegistrars {
		return false, nil
	}
	n := fhir.Number(a.Record.Key.Subject)
	decision, err := people.DecisionOf(a.Later, n)
	if err != nil {
		return false, err
	}
	if decision.IsFinal() { // a new identity is given again, and needs the originals
		return false, nil
	}
	hasOthers := false
	for rec, err := range a.Later.Scan(a.Record.Key.Subject, record.Pointers) {
		if err != nil {
			return false, err
		}
		hasOthers = true
		replaces, err := mayReplace(rec, storedPointer{stored, a.Record}, a.Restored)
		if err != nil {
			return false, err
		}
		if replaces {
			return false, nil
		}
	}
	if hasOthers {
		return true, nil
	}
	expired, err := mayHaveExpired(a.Later, n)
	return !expired, err
}

// mayReplace reports whether a later pointer supersedes a restored one. It may do so through versions that neither
// moment has.
func mayReplace(later record.Record, old storedPointer, restored record.Reader) (bool, error) {
	a, err := decodeAttributes(later.Attributes)
	if err != nil {
		return false, err
	}
	person, id := old.record.Key.Subject, ID(later.Key.Rest)
	if a.kind != old.kind || id.Producer() != ID(old.record.Key.Rest).Producer() {
		return false, nil
	}
	_, isOld, err := load(restored, person, id)
	if err != nil {
		return false, err
	}
	if isOld {
		return false, nil
	}
	targets := gjson.GetBytes(later.Body, `relatesTo.#(code=="replaces")#.target.identifier.value`).Array()
	if slices.ContainsFunc(targets, func(t gjson.Result) bool { return t.Str == old.record.Key.Rest }) {
		return true, nil
	}
	for _, target := range targets {
		id, valid := ParseID(target.Str)
		if !valid {
			continue
		}
		_, isKnown, err := load(restored, person, id)
		if err != nil {
			return false, err
		}
		if !isKnown {
			return true, nil
		}
	}
	return false, nil
}

// mayHaveExpired reports whether a retention period can have deleted all pointers under a number. A restore is the
// remedy for a period that was too short. The death of a merged number's patient is recorded in another shard.
func mayHaveExpired(r record.Reader, n fhir.Number) (bool, error) {
	patient, _, err := r.Get(people.Key(n))
	if err != nil {
		return false, err
	}
	into, _ := people.SupersededBy(patient)
	return into != "" || people.DeathOf(patient.Body).Day() != "", nil
}
