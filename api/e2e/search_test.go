package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/server/edge"
)

// A patient that was merged twice is found by the details of any of the records, under the surviving number. This
// counts as a single match for an application.
func TestMergedTwice(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	const first, second, last = "9990000042", "9990000026", "9990000034"
	merged := func(number, family, by string) string {
		return strings.TrimSuffix(patientWithLocation(number, "U", family), "}") + `,"pds":{"supersededBy":"` + by + `"}}`
	}
	r.put(t, merged(first, "Zettler", second), merged(second, "Quincey", last), patientWithLocation(last, "U", "Quincey"))
	base := r.serve(t).URL
	for _, family := range []string{"Zettler", "Quincey"} {
		_, _, found := ask(t, base, http.MethodGet, "/Patient?birthdate=1984-03-02&family="+family, "", "Authorization", "Bearer application-restricted")
		if gjson.Get(found, "total").Int() != 1 || gjson.Get(found, "entry.0.resource.id").String() != last || strings.Contains(found, second) {
			t.Errorf("%s: %s", family, found)
		}
	}
}

// A search audits the patients that it returns, and none if there are too many matches.
func TestSearchResultsAreAudited(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.put(t, patientWithLocation("9990000042", "U", "Quincey"), patientWithLocation("9990000034", "U", "Quincey"), patientWithLocation("9990000026", "U", "Zettler"))
	base := r.serve(t).URL
	for family, want := range map[string]struct{ says, people string }{"Quincey": {"TOO_MANY_MATCHES", ""}, "Zettler": {`"total":1`, "9990000026"}} {
		_, _, found := ask(t, base, http.MethodGet, "/Patient?birthdate=1984-03-02&family="+family, "", "Authorization", "Bearer application-restricted")
		got := written.take()
		if !strings.Contains(found, want.says) || !slices.Equal(got, []string{"demographics/SearchPatients by sandbox-application for " + want.people + ": 200"}) {
			t.Errorf("%s: %q %s", family, got, found)
		}
	}
}
