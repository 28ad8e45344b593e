package identity

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// fencedTables says, by table, how a write concerns the records that a new identity carries over or an erasure deletes.
type fencedTables [256]uint8

const (
	unfenced = iota
	fencedIfErased
	fencedPart
	fencedRecord
)

func newFencedTables(kinds, erasable service.Catalogue) (tables fencedTables) {
	for _, kind := range erasable {
		for _, table := range kind.Tables() {
			tables[table] = fencedIfErased
		}
	}
	for _, kind := range kinds {
		if kind.Life.Carry == nil {
			continue
		}
		tables[kind.Table] = fencedRecord
		for _, table := range kind.Auxiliary {
			tables[table] = fencedPart
		}
	}
	tables[record.Demographics] = unfenced // see onPatient
	return tables
}

// fence is the Guard hook. It rejects a write under the former number of a new identity, which the copies would miss, and
// one under an erased number. The decision is a precondition of the write, so each write commits before the records are
// copied or deleted, or not at all.
//
// Once they are copied, background work may still erase the originals and finish its tasks.
func (s *server) fence(tx *txn.Tx) (err error) {
	m := tx.Pending()
	var allowed record.Subject
	for i := 0; i < len(m.Writes) && err == nil; i++ {
		allowed, err = s.fenceWrite(tx, m.Writes[i].Key, m.Writes[i].Version == 0, allowed)
	}
	for i := 0; i < len(m.Appends) && err == nil; i++ {
		key := m.Appends[i].Key
		n, isPatient := fhir.ParseNumber(string(key.Subject))
		if isPatient && key.Subject != allowed && s.fenced[key.Table] != unfenced {
			err = rejectErased(tx, n)
		}
	}
	return err
}

// fenceWrite checks one write. allowed is a subject that is known to accept all writes; fenceWrite returns the next.
func (s *server) fenceWrite(tx *txn.Tx, key record.Key, deletes bool, allowed record.Subject) (record.Subject, error) {
	role := s.fenced[key.Table]
	if role == unfenced || key.Subject == allowed {
		return allowed, nil
	}
	n, isPatient := fhir.ParseNumber(string(key.Subject))
	// onPatient checks a transaction that writes the Patient, and needs no further read for a valid one.
	if !isPatient || role == fencedIfErased && (deletes || writes(tx, people.Key(n))) {
		return allowed, nil
	}
	decision, err := people.DecisionOf(tx, n)
	switch erased := decision.Kind == people.DecidedErasure; {
	case err != nil, !decision.IsFinal(), writes(tx, lockKey(key.Subject)):
		return key.Subject, err
	case erased && !deletes:
		return allowed, issues.InvalidatedResource()
	case erased, role == fencedIfErased:
		return allowed, nil
	}
	l, _, err := locks.Get(tx, lockKey(key.Subject))
	if err == nil && (l.Operation != "" || !tx.Pending().Request.IsZero() || role == fencedRecord && !deletes) {
		err = issues.InvalidatedResource()
	}
	return allowed, err
}

// rejectErased returns an error if n has been erased.
func rejectErased(tx *txn.Tx, n fhir.Number) error {
	decision, err := people.DecisionOf(tx, n)
	if decision.Kind == people.DecidedErasure {
		return issues.InvalidatedResource()
	}
	return err
}

// isFenced reports whether n is a former identity, unless the transaction belongs to the operation that holds its lock.
func isFenced(tx *txn.Tx, n fhir.Number) (bool, error) {
	decision, err := people.DecisionOf(tx, n)
	return decision.Kind == people.DecidedNewIdentity && !writes(tx, lockKey(record.Subject(n))), err
}
