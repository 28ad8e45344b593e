package measure

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"vertebra/api/fhir"
)

const (
	exclusion = `{"url":"urn:vertebra:member-exclude","valueExpression":{"language":"text/x-fhir-query","expression":"X"}}`
	numerator = `{"code":{"coding":[{"code":"numerator"}]},"criteria":{"expression":"N","language":"text/x-fhir-query"}},`
	byGP      = `{"criteria":{"language":"text/fhirpath","expression":"Patient.generalPractitioner"}}`
	oneGroup  = `{"id":"g","code":{"text":"\"Feet\""},"stratifier":[` + byGP + `],"population":[` + numerator + `
		{"code":{"coding":[{"code":"initial-population"}]},"criteria":{"expression":"I","language":"text/x-fhir-query"}},
		{"code":{"coding":[{"code":"denominator"}]},"modifierExtension":[` + exclusion + `],"criteria":{"expression":"D",
			"language":"application/x-fhir-query"}}]}`
	example = `{"resourceType":"Measure","status":"active","scoring":{"coding":[{"code":"proportion"}]},"group":[` +
		oneGroup + `]}`
)

func parseText(text string) ([]Group, error) {
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil {
		return nil, err
	}
	return Parse(v, func(string) error { return nil })
}

// fieldOf returns the field that a client error names in both its expression and its text.
func fieldOf(err error) string {
	issue, ok := errors.AsType[*fhir.Issue](err)
	if !ok || issue.Status != 400 || !strings.HasPrefix(issue.Diagnostics, issue.Expression[0]) {
		return ""
	}
	return issue.Expression[0]
}

func TestEquivalentMeasures(t *testing.T) {
	want := []Group{{ID: "g", Code: `{"text":"\"Feet\""}`, Stratifier: `{"text":"practice"}`, Populations: [...]Criteria{
		{Include: []string{"I"}}, {Include: []string{"D"}, Exclude: []string{"X"}}, {Include: []string{"N"}},
	}}}
	const outside = `"modifierExtension":[` + exclusion + `],"criteria":{`
	for _, change := range [][2]string{
		{"", ""}, {`"status":"active",`, ""}, {"numerator", "Numerator"}, {`"N"`, `" N\n"`},
		{`"status"`, `"title":"Feet","library":[],"status"`}, {"modifierExtension", "extension"},
		{outside, `"criteria":{"modifierExtension":[` + exclusion + `],`},
		{outside, `"criteria":{"extension":[` + exclusion + `],`},
	} {
		if got, err := parseText(strings.Replace(example, change[0], change[1], 1)); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", change, got, err)
		}
	}
}

func TestErrorsNameTheField(t *testing.T) {
	for _, c := range []struct{ old, new, field string }{
		{"proportion", "ratio", "scoring"},
		{`"status"`, `"library":["urn:cql"],"status"`, "library"},
		{`"status"`, `"supplementalData":[` + byGP + `],"status"`, "supplementalData"},
		{`"status"`, `"subjectCodeableConcept":{"coding":[{"code":"Device"}]},"status"`, "subjectCodeableConcept"},
		{`"status"`, `"modifierExtension":[` + exclusion + `],"status"`, "modifierExtension"},
		{`"status"`, `"name":7,"status"`, "name"},
		{oneGroup, "", "group"},
		{oneGroup, strings.Repeat(oneGroup+",", maxGroups) + oneGroup, "group"},
		{`"id":"g"`, `"extension":[` + exclusion + `]`, "group[0].extension[0]"},
		{"stratifier", "stratifiers", "group[0].stratifiers"},
		{byGP, byGP + "," + byGP, "group[0].stratifier"},
		{byGP, `{"component":[` + byGP + `]}`, "group[0].stratifier[0].component"},
		{"generalPractitioner", "gender", "group[0].stratifier[0].criteria.expression"},
		{"fhirpath", "cql", "group[0].stratifier[0].criteria.language"},
		{numerator, "", "group[0].population"},
		{numerator, numerator + numerator, "group[0].population[1].code"},
		{"numerator", "numerator-exclusion", "group[0].population[0].code"},
		{"text/x-fhir-query", "text/cql", "group[0].population[0].criteria.language"},
		{`"expression":"N",`, "", "group[0].population[0].criteria.expression"},
		{"member-exclude", "exclude", "group[0].population[2].modifierExtension[0].url"},
		{"[" + exclusion + "]", exclusion, "group[0].population[2].modifierExtension"},
		{exclusion, strings.Repeat(exclusion+",", maxFilters) + exclusion, "group[0].population[2].modifierExtension[10]"},
	} {
		if _, err := parseText(strings.Replace(example, c.old, c.new, 1)); fieldOf(err) != "Measure."+c.field {
			t.Errorf("%s: got %#v", c.field, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(example)
	f.Fuzz(func(t *testing.T, text string) {
		if groups, err := parseText(text); err == nil {
			reportOf(t, NewTally(groups))
		}
	})
}

func TestParsePeriod(t *testing.T) {
	for _, c := range []struct{ start, end, want string }{
		{"2025-01-01", " 2026-03-31", "2025-01-01 2026-03-31"},
		{"2024-02", "2024-02", "2024-02-01 2024-02-29"},
		{"2025", "2025", "2025-01-01 2025-12-31"},
		{"", "2025", "periodStart"}, {"2025-01-02", "2025", "periodStart"}, {"01/01/2025", "2025", "periodStart"},
		{"2025", "", "periodEnd"}, {"2024", "2024-02-28", "periodEnd"}, {"2025", "2025-02-29", "periodEnd"},
		{"2025", "2024", "periodEnd"}, {"2025", "2025-03-31T12:00:00Z", "periodEnd"},
	} {
		p, err := ParsePeriod(c.start, c.end)
		got := fieldOf(err)
		first, last := p.Days()
		if err == nil {
			got = first + " " + last
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func FuzzParsePeriod(f *testing.F) {
	f.Add("2025-01-01", "9999")
	f.Fuzz(func(t *testing.T, start, end string) {
		if p, err := ParsePeriod(start, end); err == nil {
			if again, err := ParsePeriod(p.Days()); again != p || !p.Start.Before(p.End) {
				t.Errorf("%v becomes %v, %v", p, again, err)
			}
		}
	})
}
