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
// After a *people.SupersededError, call ReadSurvivor with a view of the surviving number.
func Read(r record.Reader, caller access.Caller, number string) (fhir.Response, error) {
	n, err := AuthoriseNumber(OpRetrieve, caller, number)
	if err != nil {
		return fhir.Response{}, err
	}
	return ReadSurvivor(r, caller, n)
}

// ReadSurvivor is like Read, but does not check access, which depends on the number originally requested. n may itself
// be superseded, and the caller must limit the length of the chain.
func ReadSurvivor(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
	rec, a, err := person(r.Get(people.Key(n)))
	if err != nil {
		return fhir.Response{}, err
	}
	body, err := a.view(rec.Body, viewOf(caller, a.Security), caller.Attributes)
	if err != nil {
		return fhir.Response{}, err
	}
	return fhir.Response{Status: 200, Version: rec.Version, Body: body}, nil
}

// RedactionFor returns the redaction that applies to a patient's other records for the caller. It fails as ReadSurvivor
// does, so those records are readable only if the Patient is.
func RedactionFor(r record.Reader, caller access.Caller, n fhir.Number) (*people.Redaction, error) {
	_, a, err := person(r.Get(people.Key(n)))
	if err != nil || a.Security == people.Unrestricted {
		return nil, err
	}
	holder, err := people.HolderOf(r, n)
	return holder.Restrictions.For(caller), err
}
