package demographics

import (
	"cmp"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// Hit is a match and the surviving Patient record, as of the search.
type Hit struct {
	Match  index.Match
	Record record.Record
	// temporary means that only a temporary identity of the patient matches, which is no evidence.
	temporary bool
}

// Bundle returns the response to the search: the visible hits, or TOO_MANY_MATCHES without any result.
func (s Search) Bundle(hits []Hit, links string, now time.Time) (fhir.Response, error) {
	shown, err := s.visible(hits)
	if err != nil {
		return fhir.Response{}, err
	}
	if shown = ranked(shown); len(shown) > s.limit {
		return fhir.Response{}, s.tooMany()
	}
	return s.searchset(shown, links, now)
}

// visible checks hits again on the patient's record, which may be invalidated or more restricted than the document that
// matched, and returns those that remain.
func (s Search) visible(hits []Hit) ([]Hit, error) {
	shown := make([]Hit, 0, len(hits))
	for _, h := range hits {
		a, err := attributesOf(h.Record)
		if err != nil {
			return nil, err
		}
		if h, found := s.recheck(h, a.Security); found && a.Status.State == people.Live {
			shown = append(shown, h)
		}
	}
	return shown, nil
}

// ranked sorts hits in place, the best score first and equal scores by NHS number. It keeps each patient's best hit.
func ranked(hits []Hit) []Hit {
	slices.SortFunc(hits, func(a, b Hit) int {
		return cmp.Or(cmp.Compare(b.Match.Score, a.Match.Score), cmp.Compare(a.Match.Subject, b.Match.Subject))
	})
	seen := map[string]bool{}
	return slices.DeleteFunc(hits, func(h Hit) bool {
		again := seen[h.Match.Subject]
		seen[h.Match.Subject] = true
		return again
	})
}

// searchset returns the response with the result of bundleOf.
func (s Search) searchset(shown []Hit, links string, now time.Time) (fhir.Response, error) {
	set, err := s.bundleOf(shown, links, now)
	if err != nil {
		return fhir.Response{}, err
	}
	return fhir.Response{Status: 200, Body: set.JSON()}, nil
}

// bundleOf returns a Bundle of hits, redacted for the caller.
func (s Search) bundleOf(shown []Hit, links string, now time.Time) (fhir.Bundle, error) {
	set := fhir.Bundle{Timestamp: now, Total: len(shown), SearchFirst: true}
	for _, h := range shown {
		view, err := SearchView(s.caller, h.Record)
		if err != nil {
			return fhir.Bundle{}, err
		}
		set.Entries = append(set.Entries, fhir.Entry{
			FullURL: links + basePath + "/Patient/" + h.Match.Subject, Score: h.Match.Score, Resource: view,
		})
	}
	return set, nil
}
