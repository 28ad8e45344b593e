package people_test

import (
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

func TestResourcesReferToTheSurvivingNumber(t *testing.T) {
	t.Parallel()
	const surviving, merged, other = "9990000018", "9990000026", "9990000034"
	identifier := `{"system":"` + people.NumberSystem + `","value":"#"}`
	for template, changes := range map[string]bool{
		`{"subject":{"reference":"Patient/#","identifier":` + identifier + `}}`:        true,
		`{"subject":{"reference":"https://example.org/FHIR/R4/Patient/#"}}`:            true,
		`{"participant":[{"actor":{"identifier":` + identifier + `}}]}`:                true,
		`{"contained":[{"resourceType":"Patient","identifier":[` + identifier + `]}]}`: true,
		`{"identifier":[{"system":"https://trust.example/id","value":"#"}]}`:           false,
		`{"id":"#","basedOn":[{"reference":"ServiceRequest/#"}]}`:                      false,
	} {
		with := func(n string) string { return strings.ReplaceAll(template, "#", n) }
		want := with(merged)
		if changes {
			want = with(surviving)
		}
		for resource, want := range map[string]string{with(merged): want, with(other): with(other)} {
			if got := string(people.WithSurvivingNumber([]byte(resource), []fhir.Number{surviving, merged})); got != want {
				t.Errorf("%s becomes %s, want %s", resource, got, want)
			}
		}
	}
}
