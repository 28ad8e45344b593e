package identity

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// fencedTables says, by table, how a write concerns the records that a new identity carries over.
type fencedTables [256]uint8

const (
	unfenced = iota
	fencedPart
	fencedRecord
)

func newFencedTables(kinds service.Catalogue) (tables fencedTables) {
	for _, kind := range kinds {
		if kind.Life.Carry == nil || kind.Table == record.Demographics { // see onPatient
			continue
		}
		tables[kind.Table] = fencedRecord
		for _, table := range kind.Auxiliary {
			tables[table] = fencedPart
		}
	}
	return tables
}

// fence is the Guard hook. It rejects a write under the former number of a new identity, which the copies would miss.
// The decision is a precondition of the write, so each write commits before the records are copied or not at all.
//
// Once they are copied, background work may still erase the originals and finish its tasks.
func (s *server) fence(tx *txn.Tx) error {
	m := tx.Pending()
	var allowed record.Subject
	for i := range m.Writes {
		w := &m.Writes[i]
		role, subject := s.fenced[w.Key.Table], w.Key.Subject
		if role == unfenced || subject == allowed {
			continue
		}
		if _, isPatient := fhir.ParseNumber(string(subject)); !isPatient {
			continue
		}
		former, err := isFenced(tx, fhir.Number(subject))
		if err != nil {
			return err
		}
		if !former {
			allowed = subject
			continue
		}
		l, _, err := locks.Get(tx, lockKey(subject))
		if err != nil {
			return err
		}
		if l.Operation != "" || !m.Request.IsZero() || role == fencedRecord && w.Version != 0 {
			return issues.InvalidatedResource()
		}
	}
	return nil
}

// isFenced reports whether n is a former identity, unless the transaction belongs to the operation that holds its lock.
func isFenced(tx *txn.Tx, n fhir.Number) (bool, error) {
	decision, err := people.DecisionOf(tx, n)
	return decision.Kind == people.DecidedNewIdentity && !writes(tx, lockKey(record.Subject(n))), err
}
