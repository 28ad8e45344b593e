package demographics

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// basePath is what the paths of this service begin with. A fullUrl has in front of it what links to this cluster begin
// with, whatever the address by which the service was reached (contract 1.1): the links that the functions of this package
// are given.
const basePath = "/personal-demographics/FHIR/R4"

// RelatedPersons answers GET /Patient/{number}/RelatedPerson (contract 1.7). A
// person whose whereabouts are restricted has none for the caller, since a
// relative's address is often the person's own.
//
// Errors as Read's; upon *SupersededError the caller calls RetainedRelatedPersons.
func RelatedPersons(r record.Reader, caller access.Caller, number, links string, now time.Time) (fhir.Answer, error) {
	n, err := Asked(OpRelatedPersons, caller, number)
	if err != nil {
		return fhir.Answer{}, err
	}
	return RetainedRelatedPersons(r, caller, n, links, now)
}

// RetainedRelatedPersons is to RelatedPersons what ReadRetained is to Read.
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
