package faults

import (
	"net/url"
	"testing"

	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
)

// Whoever was just made is looked for in bleve's way: a search that postings serve says nothing of
// what bleve was fed.
func TestMistypedIsLeftToBleve(t *testing.T) {
	target, err := url.Parse(mistypedRequest(&subject{birthDate: "1971-03-14"}, "Bagofu").Path)
	if err != nil {
		t.Fatal(err)
	}
	search, err := demographics.ParseSearch(target.Query(), access.Caller{Mode: access.HealthcareWorker, Roles: []string{"R8000"}})
	if err != nil {
		t.Fatal(err)
	}
	query := search.Query()
	if scans, open := query.Plan(true); len(open) == 0 {
		t.Errorf("%v: %d scans of postings, and nothing for bleve", target.Query(), len(scans))
	}
}
