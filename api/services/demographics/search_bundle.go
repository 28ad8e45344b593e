package demographics

import (
	"cmp"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// Hit is a match and the surviving Patient record, as of the search.
type Hit struct {
	Match  index.Match
	Record record.Record
}

// Bundle returns the response to the search: the best score first and equal scores by NHS number, or TOO_MANY_MATCHES
// without any result. A patient with several hits counts once, with the best score. Hits are checked again on the
// patient's record, which may be invalidated or more restricted than the document that matched.
func (s Search) Bundle(hits []Hit, links string, now time.Time) (fhir.Response, error) {
	ordered := make([]Hit, 0, len(hits))
	for _, h := range hits {
		a, err := attributesOf(h.Record)
		if err != nil {
			return fhir.Response{}, err
		}
		if h, found := s.recheck(h, a.Security); found && a.Status.State == people.Live {
			ordered = append(ordered, h)
		}
	}
	slices.SortFunc(ordered, func(a, b Hit) int {
		return cmp.Or(cmp.Compare(b.Match.Score, a.Match.Score), cmp.Compare(a.Match.Subject, b.Match.Subject))
	})
	var shown []Hit
	seen := map[string]bool{}
	for _, h := range ordered {
		if !seen[h.Match.Subject] {
			seen[h.Match.Subject] = true
			shown = append(shown, h)
		}
	}
	if len(shown) > s.limit {
		return fhir.Response{}, issues.TooManyMatches()
	}
	set := fhir.Bundle{Timestamp: now, Total: len(shown), SearchFirst: true}
	for _, h := range shown {
		view, err := SearchView(s.caller, h.Record)
		if err != nil {
			return fhir.Response{}, err
		}
		set.Entries = append(set.Entries, fhir.Entry{
			FullURL: links + basePath + "/Patient/" + h.Match.Subject, Score: h.Match.Score, Resource: view,
		})
	}
	return fhir.Response{Status: 200, Body: set.JSON()}, nil
}
