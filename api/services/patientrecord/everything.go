package patientrecord

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/service"
)

// everything handles $everything.
func (s *server) everything(ctx context.Context, c service.Call, n fhir.Number, p parameters) (fhir.Response, error) {
	types, badType := p.types(s.types)
	at, badTime := p.pastTime(s.env.Now())
	id, noID := service.NewUUID(s.env.Random)
	if err := cmp.Or(p.allowOnly("_type", "_at", "_count", "_after"), badType, badTime, noID); err != nil {
		return fhir.Response{}, err
	}
	// The name includes all known types, because a position depends on the order of the parts.
	list := paging.List{Invalid: invalid("_after must come from a next link"),
		Name: slices.Concat([]string{"ReadEverything", string(n)}, p["_at"], types, s.types)}
	page, err := s.env.Pager.Parse(ctx, list, url.Values(p), maxResources)
	if err != nil {
		return fhir.Response{}, err
	}
	want := selection{number: n, types: types, at: at, page: page}
	return s.read(ctx, c, want, func(found *contents) (_ fhir.Response, err error) {
		bundle := searchset(found, s.baseURL(), id)
		if found.more {
			base := s.baseURL() + "/Patient/" + string(n) + "/$everything"
			bundle.Links, err = page.NextLink(ctx, base, paging.Cursor{Position: found.last})
		}
		return fhir.Response{Status: 200, Body: bundle.JSON()}, err
	})
}

// searchset converts a record. If any type was left out, the last entry is an OperationOutcome with the given ID.
func searchset(found *contents, baseURL, outcomeID string) fhir.Bundle {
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
	return fhir.Bundle{Timestamp: found.asOf, ExactTimestamp: true, Entries: entries,
		Total: len(found.resources), OmitTotal: found.paged}
}
