package demographics

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// basePath is the service's path prefix. A fullUrl puts the cluster's base URL before it, which functions receive as
// links.
const basePath = "/personal-demographics/FHIR/R4"

// RelatedPersons returns the response to GET /Patient/{number}/RelatedPerson. It is empty if the caller may not see the
// patient's address, which a relative often shares.
//
// The errors are those of Read. After a *people.SupersededError, call survivorRelatedPersons.
func RelatedPersons(r record.Reader, caller access.Caller, number, links string, now time.Time) (fhir.Response, error) {
	n, err := AuthoriseNumber(OpRelatedPersons, caller, number)
	if err != nil {
		return fhir.Response{}, err
	}
	return survivorRelatedPersons(r, caller, n, links, now)
}

// survivorRelatedPersons is like RelatedPersons, but does not authorise the request.
func survivorRelatedPersons(r record.Reader, caller access.Caller, n fhir.Number, links string, now time.Time) (fhir.Response, error) {
	_, a, err := person(r.Get(people.Key(n)))
	if err != nil {
		return fhir.Response{}, err
	}
	set := fhir.Bundle{Timestamp: now}
	if !viewOf(caller, a.Security).Has(classHomeAddress) {
		return fhir.Response{Status: 200, Body: set.JSON()}, nil
	}
	for rec, err := range r.Scan(record.Subject(n), record.RelatedPersons) {
		if err != nil {
			return fhir.Response{}, err
		}
		set.Total++
		set.Entries = append(set.Entries, fhir.Entry{
			FullURL:  links + basePath + "/Patient/" + string(n) + "/RelatedPerson/" + rec.Key.Rest,
			Resource: rec.Body,
		})
	}
	return fhir.Response{Status: 200, Body: set.JSON()}, nil
}
