package faults

import (
	"net/url"
	"testing"

	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
)

// The search for a new patient must use bleve. One served by postings would not test bleve's index.
func TestMistypedIsLeftToBleve(t *testing.T) {
	target, err := url.Parse(mistypedRequest(&Subject{birthDate: "1971-03-14"}, "Bagofu").Path)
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
