package demographics

import (
	"bytes"
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// basePath is the service's path prefix. A fullUrl puts the cluster's base URL before it, which functions receive as
// links.
const basePath = "/personal-demographics/FHIR/R4"

// RelatedPersons returns the response to GET /Patient/{number}/RelatedPerson for a patient with one NHS number. It is
// empty for a restricted patient, whose address a relative often shares. Privileged applications are no exception.
//
// The errors are those of Read.
func RelatedPersons(r record.Reader, caller access.Caller, number, links string, now time.Time) (fhir.Response, error) {
	n, err := AuthoriseNumber(OpRelatedPersons, caller, number)
	if err != nil {
		return fhir.Response{}, err
	}
	return relatedPersons(r, n, links, now, func(visit func(record.Reader, people.Holder) error) error {
		return visit(r, people.Holder{Number: n})
	})
}

// relatedPersons returns the related persons under all NHS numbers of the patient whose surviving number is n.
func (s *server) relatedPersons(ctx context.Context, call service.Call, r record.Reader, _ access.Caller,
	n fhir.Number) (fhir.Response, error) {
	return relatedPersons(r, n, s.env.Server.BaseURL(), s.env.Now(), func(visit func(record.Reader, people.Holder) error) error {
		return people.ViewFunc(call.View).WithView(r, n).Each(ctx, n, visit)
	})
}

// relatedPersons lists the related persons under each number that eachNumber visits. An entry that two of them share
// appears once.
func relatedPersons(r record.Reader, n fhir.Number, links string, now time.Time,
	eachNumber func(visit func(record.Reader, people.Holder) error) error) (fhir.Response, error) {
	_, a, err := person(r.Get(people.Key(n)))
	if err != nil {
		return fhir.Response{}, err
	}
	set := fhir.Bundle{Timestamp: now}
	if a.Security != people.Unrestricted {
		return fhir.Response{Status: 200, Body: set.JSON()}, nil
	}
	listed := map[string]bool{}
	err = eachNumber(func(r record.Reader, under people.Holder) error {
		for rec, err := range r.Scan(record.Subject(under.Number), record.RelatedPersons) {
			if err != nil {
				return err
			}
			if listed[string(rec.Body)] {
				continue
			}
			listed[string(rec.Body)] = true
			set.Entries = append(set.Entries, fhir.Entry{
				FullURL:  links + basePath + "/Patient/" + string(under.Number) + "/RelatedPerson/" + rec.Key.Rest,
				Resource: bytes.Clone(rec.Body),
			})
		}
		return nil
	})
	if err != nil && !errors.Is(err, people.ErrCircle) { // too many merged numbers; the survivor was read first
		return fhir.Response{}, err
	}
	set.Total = len(set.Entries)
	return fhir.Response{Status: 200, Body: set.JSON()}, nil
}
