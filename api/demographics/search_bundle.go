package demographics

import (
	"cmp"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// Hit is a match with the record of the person whom it stands for, as it is stored
// at the position of the search.
type Hit struct {
	Match  index.Match
	Record record.Record
}

// Bundle answers the search with what was found, best first and equal scores by
// NHS number, or with TOO_MANY_MATCHES and nothing of it (contract 1.6.3). Hits
// may repeat a person, who then counts once with the best score, and may have
// been invalidated or restricted meanwhile: those are left out.
func (s Search) Bundle(hits []Hit, links string, now time.Time) (fhir.Answer, error) {
	ordered := slices.SortedFunc(slices.Values(hits), func(a, b Hit) int {
		return cmp.Or(cmp.Compare(b.Match.Score, a.Match.Score), cmp.Compare(a.Match.Of, b.Match.Of))
	})
	var shown []Hit
	seen := map[string]bool{}
	for _, h := range ordered {
		a, err := attributesOf(h.Record)
		if err != nil {
			return fhir.Answer{}, err
		}
		// The record itself is asked again: the hit may be of a document that it has superseded, with another confidentiality.
		if !seen[h.Match.Of] && a.Status.State == people.Live && !s.wouldTell(a.Security) {
			seen[h.Match.Of] = true
			shown = append(shown, h)
		}
	}
	if len(shown) > s.limit {
		return fhir.Answer{}, issues.TooManyMatches()
	}
	set := fhir.Searchset{Timestamp: now}
	for _, h := range shown {
		view, err := SearchView(s.caller, h.Record)
		if err != nil {
			return fhir.Answer{}, err
		}
		set.Entries = append(set.Entries, fhir.Entry{
			FullURL: links + basePath + "/Patient/" + h.Match.Of, Score: h.Match.Score, Resource: view,
		})
	}
	return fhir.Answer{Status: 200, Body: set.JSON()}, nil
}

// wouldTell reports whether finding a person of that confidentiality tells the caller what
// the person's views keep back. Of a very restricted person name and birth date are hidden
// too: only who names them whole finds one, or they could be guessed letter by letter.
func (s Search) wouldTell(of people.Security) bool {
	switch of {
	case people.Unrestricted:
		return false
	case people.Restricted:
		return s.placed()
	}
	return s.placed() || s.fuzzy || s.hasWildcard() || s.birth.low != s.birth.high || s.death.low != s.death.high
}

// placed reports whether the search says where the person is: by postcode, practice or, which
// contract 1.6.3 does not name but is a place too, the managing organisation.
func (s Search) placed() bool { return s.postcode != "" || s.practice != "" || s.organisation != "" }
