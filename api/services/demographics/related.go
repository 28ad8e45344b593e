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
// The errors are those of Read. After a *people.SupersededError, call RetainedRelatedPersons.
func RelatedPersons(r record.Reader, caller access.Caller, number, links string, now time.Time) (fhir.Answer, error) {
	n, err := Asked(OpRelatedPersons, caller, number)
	if err != nil {
		return fhir.Answer{}, err
	}
	return RetainedRelatedPersons(r, caller, n, links, now)
}

// RetainedRelatedPersons is like RelatedPersons, but does not authorise the request.
func RetainedRelatedPersons(r record.Reader, caller access.Caller, n fhir.Number, links string, now time.Time) (fhir.Answer, error) {
	_, a, err := person(r.Get(people.Key(n)))
	if err != nil {
		return fhir.Answer{}, err
	}
	set := fhir.Bundle{Timestamp: now}
	if !viewOf(caller, a.Security).Has(classHomeAddress) {
		return fhir.Answer{Status: 200, Body: set.JSON()}, nil
	}
	for rec, err := range r.Scan(record.Subject(n), record.RelatedPersons) {
		if err != nil {
			return fhir.Answer{}, err
		}
		set.Total++
		set.Entries = append(set.Entries, fhir.Entry{
			FullURL:  links + basePath + "/Patient/" + string(n) + "/RelatedPerson/" + rec.Key.Rest,
			Resource: rec.Body,
		})
	}
	return fhir.Answer{Status: 200, Body: set.JSON()}, nil
}
