package pointers

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Step is one transaction of a Procedure.
type Step = alias.Step

// Procedure is a sequence of transactions that produces a response.
type Procedure interface {
	alias.Procedure
	// Response returns the response, once there are no more steps.
	Response() (fhir.Response, error)
}

// outcome returns the stored outcome of a successful request.
func outcome(r result, person record.Subject, id ID) record.Outcome {
	return record.Outcome{Status: uint16(r.response(id).Status), Subject: person, Note: append([]byte{byte(r)}, id...)}
}

// replayed returns the response to a retry.
func replayed(o *record.Outcome) (fhir.Response, error) {
	if len(o.Note) == 0 {
		return fhir.Response{}, txn.ErrCorrupt
	}
	resp := result(o.Note[0]).response(ID(o.Note[1:]))
	if o.Version == notStored {
		resp = warnNotStored(resp)
	}
	return resp, nil
}

// notStored is the Version in the outcome of a request whose pointer has a successor. Other outcomes have none.
const notStored = 1

func warnNotStored(resp fhir.Response) fhir.Response {
	return validate.Warn(resp, validate.NotStored("a pointer that replaces this one stays current"))
}

// procedureResult holds a procedure's result, and the cleanup steps that the result does not depend on.
type procedureResult struct {
	done    bool
	resp    fhir.Response
	err     error
	cleanup alias.Cleanup
}

func (e *procedureResult) end(a fhir.Response, err error) { e.done, e.resp, e.err = true, a, err }

// Response implements Procedure.
func (e *procedureResult) Response() (fhir.Response, error) { return e.resp, e.err }
