package demographics

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Read returns the response to GET /Patient/{number}. For an unrestricted patient the body is the stored bytes, and
// nothing is decoded or allocated.
//
// After a *people.SupersededError, call ReadRetained with a view of the surviving number.
func Read(r record.Reader, caller access.Caller, number string) (fhir.Answer, error) {
	n, err := Asked(OpRetrieve, caller, number)
	if err != nil {
		return fhir.Answer{}, err
	}
	return ReadRetained(r, caller, n)
}

// ReadRetained is like Read, but does not check access, which depends on the number originally requested. n may itself
// be superseded, and the caller must limit the length of the chain.
func ReadRetained(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Answer, error) {
	rec, a, err := person(r.Get(people.Key(n)))
	if err != nil {
		return fhir.Answer{}, err
	}
	body, err := a.view(rec.Body, viewOf(caller, a.Security), caller.Attributes)
	if err != nil {
		return fhir.Answer{}, err
	}
	return fhir.Answer{Status: 200, Version: rec.Version, Body: body}, nil
}

// Concealed returns the redaction that applies to a patient's other records for the caller. It fails as ReadRetained
// does, so those records are readable only if the Patient is.
func Concealed(r record.Reader, caller access.Caller, n fhir.Number) (*people.Concealment, error) {
	_, a, err := person(r.Get(people.Key(n)))
	if err != nil || a.Security == people.Unrestricted {
		return nil, err
	}
	holder, err := people.HolderOf(r, n)
	return holder.Concealed.From(caller), err
}
