package recall

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// finds reports whether a recall finds the doses, both by the index terms and by the check of the document.
func finds(t *testing.T, query string, doses []service.Administration) bool {
	t.Helper()
	parameters, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	r, err := parseRequest(parameters)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	q, err := makeQuery(r.query().Args)
	if err != nil {
		t.Fatal(err)
	}
	d := documentOf(doses)
	_, fits := q.Check(d)
	return q.Matches(d) && (q.Certain || fits)
}

func activity(resourceType, fields string) []service.Administration {
	var rules []visibility.Rule
	for _, recalled := range []string{"Procedure", "Encounter"} {
		const path = visibility.Recall
		rules = append(rules, visibility.Rule{Type: recalled, Unrestricted: path, Restricted: path, VeryRestricted: path})
	}
	giving := Config{Records: service.Catalogue{}.With(nil, service.RecordType{Visibility: rules})}.visibleSources()[0].Doses
	return giving(record.Record{Attributes: []byte(resourceType + "\x00RR8"), Body: []byte("{" + fields + "}")})
}

func medicationWithLot(lot string) string {
	return `"contained":[{"resourceType":"Medication","batch":{"lotNumber":` + lot + `}}]`
}

func TestRecallUsesBritishDaysAndWholePeriods(t *testing.T) {
	t.Parallel()
	for fields, inJuly := range map[string]bool{
		`"performedDateTime":"2025-07-01T00:30:00+01:00"`:              true,
		`"performedDateTime":"2025-06-30T23:30:00Z"`:                   true,
		`"performedDateTime":"2025-06-30T22:59:59Z"`:                   false,
		`"performedDateTime":"2025-07-31T23:00:00+00:00"`:              false,
		`"performedDateTime":"2025-08-01T03:00:00+05:30"`:              true,
		`"performedDateTime":"2025-07-31T23:30:00"`:                    true,
		`"performedDateTime":"2025-07"`:                                true,
		`"performedDateTime":"2025-06"`:                                false,
		`"performedDateTime":"2025"`:                                   true,
		`"performedDateTime":"2024"`:                                   false,
		`"performedString":"last summer"`:                              true,
		`"performedPeriod":{"start":"2025-06-28","end":"2025-07-03"}`:  true,
		`"performedPeriod":{"start":"2025-06-01","end":"2025-07-01"}`:  true,
		`"performedPeriod":{"start":"2025-05-31","end":"2025-07-01"}`:  true,
		`"performedPeriod":{"start":"2020-01-01","end":"2026-01-01"}`:  true,
		`"performedPeriod":{"start":"2020-01-01","end":"2025-06-30"}`:  false,
		`"performedPeriod":{"start":"2025-06-28","end":"2025"}`:        true,
		`"performedPeriod":{"start":"2025-06-28"}`:                     true,
		`"performedPeriod":{"start":"2025-08-01"}`:                     false,
		`"performedPeriod":{"end":"2025-09-01"}`:                       true,
		`"performedPeriod":{"end":"2025-06-30"}`:                       false,
		`"period":{"start":"2025-06-28","end":"2025-06-30T23:30:00Z"}`: true,
	} {
		resourceType := "Procedure"
		if strings.HasPrefix(fields, `"period"`) {
			resourceType = "Encounter"
		}
		doses := activity(resourceType, medicationWithLot(`"A1"`)+","+fields)
		if got := finds(t, "lot=A1&from=2025-07-01&to=2025-07-31", doses); got != inJuly {
			t.Errorf("%s: found in July = %v, want %v", fields, got, inJuly)
		}
		// A search with one bound does not use the day terms, and must agree.
		if got := finds(t, "lot=A1&from=2025-07-01", doses) && finds(t, "lot=A1&to=2025-07-31", doses); got != inJuly {
			t.Errorf("%s: found with each bound alone = %v, want %v", fields, got, inJuly)
		}
	}
}

func TestRecallReadsLotsAsTheyAreWritten(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stored, asked string
		want          bool
	}{
		{`"KX/5503"`, "KX5503", true}, {`"KX5503"`, "kx/55.03", true}, {`"#(KX_5503)"`, "KX 5503", true},
		{`"ＫＸ５５０３"`, "KX5503", true}, {`"KXʼ55\u200b03"`, "KX5503", true}, {`"KX,5503"`, "KX5503", true},
		{`"KX/5503"`, "5503", false}, {`"KX5503"`, "KX550", false},
		{`"AB123, AB124"`, "AB124", true}, {`"AB123/AB124"`, "AB123", true}, {`"AB123/AB124"`, "AB123AB124", true},
		{`448812`, "448812", true}, {`448812.0`, "448812", true}, {`4488.10`, "4488.10", true},
		{`123456789012345678901`, "123456789012345678901", true}, {`["A1","B2"]`, "B2", true},
		{`"` + strings.Repeat("x/", 70) + `"`, strings.Repeat("X", 70), true},
	} {
		if got := finds(t, "lot="+url.QueryEscape(c.asked), activity("Procedure", medicationWithLot(c.stored))); got != c.want {
			t.Errorf("lot %s, recall of %q: found = %v, want %v", c.stored, c.asked, got, c.want)
		}
	}
}

func TestRecallFindsOnlyProducts(t *testing.T) {
	t.Parallel()
	const code = "39732311000001104"
	concept := func(system, code string) string {
		return `{"coding":[{"system":"` + system + `","code":` + code + `}]}`
	}
	product := concept("http://snomed.info/sct", `"`+code+`"`)
	medication := `"contained":[{"resourceType":"Medication","code":` + product + `}]`
	for _, c := range []struct {
		resourceType, fields string
		want                 bool
	}{
		{"Procedure", medication, true},
		{"Encounter", medication, true},
		{"Procedure", `"status":"stopped",` + medication, true},
		{"Procedure", `"contained":[{"resourceType":"Device","type":` + product + `}]`, true},
		{"Procedure", `"contained":[{"resourceType":"Medication","ingredient":[{"itemCodeableConcept":` + product + `}]}]`, true},
		{"Procedure", `"usedCode":[` + concept("https://dmd.nhs.uk", code) + `]`, true},
		{"Procedure", `"usedCode":[` + concept("", `" `+code+` |Amoxicillin|"`) + `]`, true},
		{"Procedure", `"usedCode":[` + concept("urn:oid:2.16.840.1.113883.6.96", `"397323-11000001104"`) + `]`, true},
		{"Procedure", `"usedCode":[` + concept("https://trust.example/stock", code) + `]`, false},
		{"Procedure", `"status":"not-done",` + medication, false},
		{"Procedure", `"code":` + product, true},
		{"Procedure", `"contained":[{"resourceType":"Condition","code":` + product + `}]`, false},
		{"Encounter", `"type":[` + product + `]`, false},
		{"Condition", `"code":` + product + "," + medication, false},
		{"Observation", `"code":` + product + "," + medication, false},
	} {
		if got := finds(t, "medicine="+code, activity(c.resourceType, c.fields)); got != c.want {
			t.Errorf("%s with %s: found = %v, want %v", c.resourceType, c.fields, got, c.want)
		}
	}
	mammography := `"code":` + concept("http://snomed.info/sct", `"71651007"`)
	if finds(t, "medicine=71651007", activity("Procedure", mammography+","+medication)) {
		t.Error("a recall finds a person by the code of a procedure")
	}
}

func TestRecallRejectsLists(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"lot=A1,B2", "lot=A1%EF%BC%8CB2", "medicine=123456,234567", "medicine=snomed,snomed|123456"} {
		parameters, _ := url.ParseQuery(query)
		_, err := parseRequest(parameters)
		if issue := new(fhir.Issue); !errors.As(err, &issue) || !strings.Contains(issue.Diagnostics, "comma") {
			t.Errorf("%s: error %v, want one that names the comma", query, err)
		}
	}
}
