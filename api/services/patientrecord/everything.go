package patientrecord

import (
	"cmp"
	"context"
	"net/url"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
)

// everything handles $everything.
func (s *server) everything(ctx context.Context, c service.Call, n fhir.Number, p parameters) (fhir.Response, error) {
	types, badType := p.types(s.types)
	at, badTime := p.pastTime(s.env.Now())
	id, noID := service.NewUUID(s.env.Random)
	if err := cmp.Or(p.allowOnly("_type", "_at", "_count"), badType, badTime, noID); err != nil {
		return fhir.Response{}, err
	}
	return s.read(ctx, c, selection{number: n, types: types, at: at}, func(found *contents) (fhir.Response, error) {
		return fhir.Response{Status: 200, Body: searchset(found, s.baseURL(), id)}, nil
	})
}

// searchset encodes a record. If any type was left out, the last entry is an OperationOutcome with the given ID.
func searchset(found *contents, baseURL, outcomeID string) []byte {
	entries := make([]fhir.Entry, 0, len(found.resources)+1)
	for _, one := range found.resources {
		fullURL := baseURL + "/" + one.Type + "/" + url.PathEscape(one.ID)
		entries = append(entries, fhir.Entry{FullURL: fullURL, Mode: "match", Resource: one.Body})
	}
	var issues []*fhir.Issue
	warn := func(types []string, code, text string) {
		for _, name := range types {
			issues = append(issues, &fhir.Issue{Severity: "warning", Type: code, Diagnostics: text, Expression: []string{name}})
		}
	}
	warn(found.withheld, "suppressed", "This type is withheld from the caller")
	warn(found.unversioned, "incomplete", "Past versions of this type are not available")
	if issues != nil {
		outcome := fhir.OutcomesJSON(issues...)
		entries = append(entries, fhir.Entry{FullURL: "urn:uuid:" + outcomeID, Mode: "outcome", Resource: outcome})
	}
	return fhir.Bundle{Timestamp: found.asOf, ExactTimestamp: true, Total: len(found.resources), Entries: entries}.JSON()
}
