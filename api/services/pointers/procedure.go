package pointers

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Step is one transaction of a Procedure.
type Step = alias.Step

// Procedure is a sequence of transactions that produces a response.
type Procedure interface {
	alias.Procedure
	// Answer returns the response, once there are no more steps.
	Answer() (fhir.Answer, error)
}

// outcome returns the stored outcome of a successful request.
func outcome(r result, person record.Subject, id ID) record.Outcome {
	return record.Outcome{Status: uint16(r.answer(id).Status), Subject: person, Note: append([]byte{byte(r)}, id...)}
}

// replayed returns the response to a retry.
func replayed(o *record.Outcome) (fhir.Answer, error) {
	if len(o.Note) == 0 {
		return fhir.Answer{}, txn.ErrCorrupt
	}
	return result(o.Note[0]).answer(ID(o.Note[1:])), nil
}

// ending holds a procedure's result, and the cleanup steps that the result does not depend on.
type ending struct {
	done   bool
	answer fhir.Answer
	err    error
	after  alias.Sequel
}

func (e *ending) end(a fhir.Answer, err error) { e.done, e.answer, e.err = true, a, err }

// Answer implements Procedure.
func (e *ending) Answer() (fhir.Answer, error) { return e.answer, e.err }
