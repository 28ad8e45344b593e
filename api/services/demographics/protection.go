package demographics

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// protectAgain is the service.Protection of a Patient. It reapplies a restriction, an invalidation and the end of a
// merge. It ignores an unknown number.
func protectAgain(tx *txn.Tx, later record.Record) error {
	n := fhir.Number(later.Key.Subject)
	newest, err := people.AccessStatusOf(later)
	if err != nil {
		return err
	}
	rec, found, err := tx.Get(people.Key(n))
	if err != nil {
		return err
	}
	if !found {
		return nil
	}
	restored, err := people.AccessStatusOf(rec)
	if err != nil {
		return err
	}
	status := narrowerStatus(restored.Status, newest.Status)
	if status == restored.Status {
		return Restrict(tx, n, newest.Security)
	}
	decision, err := people.DecisionOf(tx, n)
	if err != nil {
		return err
	}
	if decision.IsFinal() { // no write can change the status
		return Restrict(tx, n, newest.Security)
	}
	return restate(tx, time.UnixMicro(later.Time), func(patient *fhir.Value, p *Person) {
		p.Status = status
		relabelled(restored.Security, restored.Security.Stricter(newest.Security))(patient, nil)
	})
}

// narrowerStatus returns the status that a restored number keeps. It is invalid if it was at either time, and merged only
// if it was merged into the same number at both.
func narrowerStatus(restored, later people.Status) people.Status {
	switch {
	case restored.State == people.Invalidated, later.State == people.Invalidated:
		return people.Status{State: people.Invalidated}
	case restored == later:
		return restored
	}
	return people.Status{}
}

// concealsPatient reports whether a Patient hides anything under the numbers that are merged into it. A merged one has
// nothing to share, because its survivor is at least as strict.
func concealsPatient(rec record.Record) (bool, error) {
	standing, err := people.AccessStatusOf(rec)
	return standing.Status.State != people.Superseded && standing.IsConcealed(), err
}

// onlyAccessStatus reduces a stored Patient to what protectAgain reads.
func onlyAccessStatus(rec record.Record) (record.Record, error) {
	standing, err := people.AccessStatusOf(rec)
	if err != nil {
		return record.Record{}, err
	}
	rec.Body = nil
	rec.Attributes, err = people.Attributes{AccessStatus: standing}.Bytes()
	return rec, err
}

// unlinkAgain is the service.Protection of a related person. A wrong link shows one patient in the record of another.
func unlinkAgain(tx *txn.Tx, later record.Record) error {
	if later.Version == 0 && tx.Version(later.Key) != 0 {
		tx.Delete(later.Key)
	}
	return nil
}

// wasUnlinked reports whether an absent related person was deleted. It is created together with its Patient, so a
// successor that lacks both has never had it.
func wasUnlinked(a service.Absence) (bool, error) {
	_, found, err := a.Later.Get(people.Key(fhir.Number(a.Record.Key.Subject)))
	return found, err
}
