package demographics_test

import (
	"cmp"
	"encoding/json"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// result is the mutation and the response of a transaction that has not been applied.
type result struct {
	Mutation record.Mutation
	Answer   fhir.Response
}

func runWrite(r record.Reader, subject record.Subject, fn service.WriteFunc) (result, error) {
	tx := txn.Begin(r, subject)
	resp, err := fn(tx)
	m, err := tx.End(err)
	return result{m, resp}, err
}

func runUpdate(r record.Reader, subject record.Subject, fn txn.Func) (result, error) {
	m, err := txn.Run(r, subject, fn)
	return result{Mutation: m}, err
}

func runLoad(r record.Reader, s demographics.Seed) (result, error) {
	return runWrite(r, s.Subject(), func(tx *txn.Tx) (fhir.Response, error) { return demographics.Load(tx, s) })
}

func runMerge(r record.Reader, s demographics.Seed) (result, error) {
	return runWrite(r, s.Subject(), func(tx *txn.Tx) (fhir.Response, error) { return demographics.Merge(tx, s) })
}

func runCreate(r record.Reader, n demographics.NewPatient, c demographics.Creation) (result, error) {
	return runWrite(r, record.Subject(c.Claim.Number), func(tx *txn.Tx) (fhir.Response, error) { return demographics.Create(tx, n, c) })
}

func runReplaceCoverage(r record.Reader, req demographics.CoverageRequest) (result, error) {
	return runWrite(r, record.Subject(cmp.Or(req.Survivor, fullNumber)), func(tx *txn.Tx) (fhir.Response, error) { return demographics.ReplaceCoverage(tx, req) })
}

func runRelease(r record.Reader, n demographics.NewPatient, c demographics.Claim) (result, error) {
	return runUpdate(r, n.ClaimSubject(), func(tx *txn.Tx) error { return demographics.Release(tx, n, c) })
}

func runRefuseNumber(r record.Reader, n fhir.Number) (result, error) {
	return runUpdate(r, record.Subject(n), func(tx *txn.Tx) error { return demographics.BlockNumber(tx, n) })
}

func runLoadRelatedPersons(r record.Reader, of record.Subject, all []json.RawMessage) (result, error) {
	return runUpdate(r, of, func(tx *txn.Tx) error { return demographics.LoadRelatedPersons(tx, all) })
}

func runNoteMerge(r record.Reader, old, into fhir.Number) (record.Mutation, error) {
	return txn.Run(r, record.Subject(into), func(tx *txn.Tx) error { return demographics.RecordMerge(tx, old, into) })
}

func runRepair(r record.Reader, n fhir.Number) (record.Mutation, error) {
	return txn.Run(r, record.Subject(n), func(tx *txn.Tx) error { return demographics.Repair(tx, n) })
}

func runSeedNote(r record.Reader, s demographics.Seed, at record.Subject) (record.Mutation, error) {
	tx := txn.Begin(r, at)
	_, err := s.RecordMerge(tx, at)
	return tx.End(err)
}

func runTakeClaim(r record.Reader, n demographics.NewPatient, number fhir.Number, request record.RequestID, now time.Time,
	taken ...fhir.Number) (demographics.Claim, result, error) {
	tx := txn.Begin(r, n.ClaimSubject())
	claim, err := demographics.TakeClaim(tx, n, number, request, now, taken...)
	m, err := tx.End(err)
	return claim, result{Mutation: m}, err
}

// TestRestrictConflictsWithAConcurrentUpdate uses an update that leaves the register unchanged, so that only the
// Patient's version reveals it.
func TestRestrictConflictsWithAConcurrentUpdate(t *testing.T) {
	s := newShelf()
	patient := resident{number: jane, names: named("usual", "Smith", "Jane"), birth: "1984-03-02"}
	s.load(t, patient.seed())
	late, err := txn.Run(s, jane, func(tx *txn.Tx) error { return demographics.Restrict(tx, jane, people.Restricted) })
	if err != nil {
		t.Fatal(err)
	}
	patient.postcode = "LS1 6AE"
	s.load(t, patient.seed())
	if s.apply(late) {
		t.Error("the restriction overwrote a later update")
	}
}
