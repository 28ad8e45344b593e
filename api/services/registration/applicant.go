package registration

import (
	"bytes"
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// applicant is a patient with the Tasks under all of their NHS numbers.
type applicant struct {
	people.Patient
	// body and version are those of the surviving Patient.
	body    []byte
	version uint64
	// merged reports that the patient has several numbers.
	merged bool
	tasks  taskSet
	// If set, change is the attempt for which the patient was read.
	change *ordering.Change
}

// loadApplicant reads the patient who has or had a number. ch may be nil.
func loadApplicant(ctx context.Context, view people.ViewFunc, ch *ordering.Change, caller access.Caller,
	n fhir.Number) (applicant, error) {
	a := applicant{tasks: taskSet{}, change: ch}
	p, err := people.Resolve(ctx, view, caller, n, ch.Visit(a.read))
	a.Patient = p
	return a, err
}

// read adds what is stored under one of the patient's numbers.
func (a *applicant) read(r record.Reader, h people.Holder) error {
	if err := a.tasks.add(r, h); err != nil || h.Into != "" {
		a.merged = true
		return err
	}
	return a.readPatient(r, h.Number)
}

func (a *applicant) readPatient(r record.Reader, n fhir.Number) error {
	rec, _, err := r.Get(people.Key(n))
	a.body, a.version = bytes.Clone(rec.Body), rec.Version
	return err
}

// reread returns the patient with the records under the transaction's subject read again, as preconditions. It returns
// a retryable error if the status of that number has changed.
func (a applicant) reread(tx *txn.Tx) (_ applicant, err error) {
	if a.tasks, err = a.tasks.refreshed(tx); err != nil {
		return a, err
	}
	if tx.Subject() == record.Subject(a.Number) {
		if err = rest.RequireUnchanged(tx, a.Holder); err == nil {
			err = a.readPatient(tx, a.Number)
		}
		return a, err
	}
	h, err := people.HolderOf(tx, fhir.Number(tx.Subject()))
	if err == nil && h.Into == "" {
		err = alias.ErrContended
	}
	return a, err
}

func (a applicant) isDead() bool { return people.DeathOf(a.body).Dead }

func (a applicant) checkAlive() error {
	if a.isDead() {
		return rest.BusinessRule(reasonDeath)
	}
	return nil
}
