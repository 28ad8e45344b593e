package people

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// DecisionKind names an operation of the back office that sets the status of an NHS number.
type DecisionKind string

// The kinds of decision. They are persisted and must not change.
const (
	// DecidedMerge means that the number is merged into Decision.Other.
	DecidedMerge DecisionKind = "merge"
	// DecidedUnmerge means that the number was separated from Decision.Other.
	DecidedUnmerge DecisionKind = "unmerge"
	// DecidedInvalidation means that the number was invalidated.
	DecidedInvalidation DecisionKind = "invalidate"
	// DecidedNewIdentity means that the number is invalid for good, because its patient has a new identity. The decision
	// does not name the new number.
	DecidedNewIdentity DecisionKind = "new-identity"
	// DecidedErasure means that the number is invalid for good, because an operator has erased its patient.
	DecidedErasure DecisionKind = "erasure"
)

// Decision is the back office's latest decision about the status of an NHS number. It is written in the transaction
// that changes the status, and removed by any other write that changes it. It is the zero value if there is none.
type Decision struct {
	Kind  DecisionKind `json:"kind"`
	Other fhir.Number  `json:"other,omitempty"`
}

var decisions = txn.Table[Decision]{ID: record.IdentityNotes}

// DecisionKey returns the key of the decision about n.
func DecisionKey(n fhir.Number) record.Key { return decisions.Key(record.Subject(n), "decision") }

// DecisionOf returns the decision about n.
func DecisionOf(r record.Reader, n fhir.Number) (Decision, error) {
	d, _, err := decisions.Get(r, DecisionKey(n))
	return d, err
}

// IsFinal reports whether the number is invalid for good, and accepts no more records.
func (d Decision) IsFinal() bool { return d.Kind == DecidedNewIdentity || d.Kind == DecidedErasure }

// IsErasure reports whether the body of the record at DecisionKey, which may be empty, holds DecidedErasure.
func IsErasure(decision []byte) bool {
	return len(decision) > 0 && DecisionKind(fhir.StringField(decision, "kind")) == DecidedErasure
}

// IsErased reports whether n belongs to an erased person. For a valid number it reads only the Patient.
func IsErased(r record.Reader, n fhir.Number) (bool, error) {
	patient, _, err := r.Get(Key(n))
	standing, _ := AccessStatusOf(patient) // an absent Patient has no status
	if err != nil || standing.Status.State != Invalidated {
		return false, err
	}
	decision, err := DecisionOf(r, n)
	return decision.Kind == DecidedErasure, err
}

// Erases reports whether the transaction replaces the Patient of n with the tombstone of an erasure.
func Erases(tx *txn.Tx, n fhir.Number) bool {
	key := DecisionKey(n)
	return slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool { return w.Key == key && IsErasure(w.Body) })
}

// Put stores the decision about the transaction's subject.
func (d Decision) Put(tx *txn.Tx) { decisions.Put(tx, DecisionKey(fhir.Number(tx.Subject())), d) }

const notDuplicatePrefix = "not-duplicate/"

// NotDuplicateKey returns the key of the note under n that other is a different person. Each number of a pair has one.
func NotDuplicateKey(n, other fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.IdentityNotes, Rest: notDuplicatePrefix + string(other)}
}

// NotDuplicates returns the numbers that the back office has found to belong to other people than n, in order.
func NotDuplicates(r record.Reader, n fhir.Number) (others []fhir.Number, err error) {
	for rec, err := range r.ScanFrom(record.Subject(n), record.IdentityNotes, notDuplicatePrefix) {
		if err != nil {
			return nil, err
		}
		other, found := strings.CutPrefix(rec.Key.Rest, notDuplicatePrefix)
		if !found {
			break
		}
		others = append(others, fhir.Number(strings.Clone(other)))
	}
	return others, nil
}

// NotDuplicateOf returns the other number of a key from NotDuplicateKey. It reports false for any other key.
func NotDuplicateOf(key record.Key) (other fhir.Number, is bool) {
	rest, is := strings.CutPrefix(key.Rest, notDuplicatePrefix)
	return fhir.Number(rest), is && key.Table == record.IdentityNotes
}

// NewIdentityNote is the Rest of the note under a former NHS number that names the new one. The back office writes it
// once the patient's records have been carried over.
const NewIdentityNote = "link/new"

// IsCarriedOver reports whether the records under n have been copied to a new identity. It does not disclose which.
func IsCarriedOver(r record.Reader, n fhir.Number) (bool, error) {
	_, found, err := r.Get(record.Key{Subject: record.Subject(n), Table: record.IdentityNotes, Rest: NewIdentityNote})
	return found, err
}
