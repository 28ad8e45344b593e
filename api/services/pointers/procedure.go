package pointers

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Step is one decision of a Procedure.
type Step = alias.Step

// Procedure is what takes several decisions, and what a client is answered then.
type Procedure interface {
	alias.Procedure
	// Answer is what the client is answered, once there is no next step.
	Answer() (fhir.Answer, error)
}

// outcome is what is kept of an answered request.
func outcome(r result, person record.Subject, id ID) record.Outcome {
	return record.Outcome{Status: uint16(r.answer(id).Status), Subject: person, Note: append([]byte{byte(r)}, id...)}
}

// replayed is the answer to a repeated request.
func replayed(o *record.Outcome) (fhir.Answer, error) {
	if len(o.Note) == 0 {
		return fhir.Answer{}, txn.ErrCorrupt
	}
	return result(o.Note[0]).answer(ID(o.Note[1:])), nil
}

// ending is the end of a procedure: its answer, and what puts in order afterwards
// what the answer does not depend on.
type ending struct {
	done   bool
	answer fhir.Answer
	err    error
	after  alias.Sequel
}

func (e *ending) end(a fhir.Answer, err error) { e.done, e.answer, e.err = true, a, err }

// Answer implements Procedure.
func (e *ending) Answer() (fhir.Answer, error) { return e.answer, e.err }
