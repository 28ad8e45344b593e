package bulk

import (
	"encoding/json"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
)

var samples = map[string]string{
	"Patient": `{"gender":"female","birthDate":"1957-12-27","address":[{"postalCode":"LS16 3HN"}],"generalPractitioner":[{"identifier":{"value":"A83008"}}]}`,
	"Immunization": `{"occurrenceDateTime":"2026-06-01T00:30:00+01:00","protocolApplied":[{"targetDisease":[{"coding":[{"system":"s","code":"6142004"}]}]}],` +
		`"note":[{"text":"Allergic to penicillin"}]}`,
	"Encounter": `{"class":{"code":"IMP"},"period":{"start":"2026-10-01","end":"2026-10-03"}}`,
}

func TestFilters(t *testing.T) {
	now := time.Date(2026, 12, 26, 12, 0, 0, 0, time.UTC)
	for want, filters := range map[string][]string{
		"fits": {"Patient", "patient?GENDER=Female", "Patient?gender=male,female", "Patient?age=68", "Patient?age=ge68&age=le70", "Patient?birthdate=1957",
			"Patient?birthdate=ge1957-12-27", "Patient?birthdate=le1957-12", "Patient?address-postalcode=ls1", "Patient?address-postalcode=LS16+3",
			"Patient?address-postalcode=ls163hn", "Patient?general-practitioner=Organization/a83008", "Patient?deceased=false",
			"Immunization?date=2026-06-01", "Immunization?date=le2026-05-31T23:30:00Z", "Immunization?date=ge2026-06-01T00:30:00 01:00", "Immunization?target-disease=s|6142004",
			"Immunization?target-disease=6142004", "Immunization?vaccine-type=flu", "Immunization?_content=Penicillin", "Encounter?class=IMP", "Encounter?date=2026-10-02"},
		"does not fit": {"Patient?gender=male", "Patient?age=69", "Patient?gender=female&age=le67", "Patient?birthdate=ge1957-12-28", "Patient?address-postalcode=LS1 6",
			"Patient?deceased=true", "Immunization?date=le2026-05-31", "Immunization?target-disease=t|6142004", "Immunization?vaccine-type=MMR", "Encounter?date=ge2026-10-04",
			"Encounter?code=IMP"},
		"invalid": {"Patient?gender=f", "Patient?age=old", "Patient?birthdate=27.12.1957", "Patient?gender=", "Patient?_sort=name",
			"Procedure?status=complete", "Condition?verification-status=active", "Patient?address-postalcode=+", "Patient?age=" + strings.Repeat("1,", 100) + "1"},
		"not-supported": {"Practitioner?name=a", "Patient?name=a", "Patient?gender:not=male", "Condition?status=active"},
	} {
		for _, text := range filters {
			f, err := parseFilter(text)
			got, issue := "does not fit", (*fhir.Issue)(nil)
			if errors.As(err, &issue) {
				got = issue.Type
			} else if f.fits(service.Resource{Type: f.resourceType, Body: []byte(samples[f.resourceType]), Kind: "FLU"}, now) {
				got = "fits"
			}
			if got != want {
				t.Errorf("%.60s: %s, want %s", text, got, want)
			}
		}
	}
}

func mustParseFilter(t *testing.T, text string) filter {
	t.Helper()
	f, err := parseFilter(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return f
}

func TestPostcodeFilters(t *testing.T) {
	t.Parallel()
	stored := []string{"LS1 6AE", "ls16ae", "LS16 5AB", "LS165AB", "E1 7AA", "E17 3AA", "E1W 1AA", "L1 6AE", "75008"}
	for _, c := range []struct {
		value, want string
		finer       bool
	}{
		{"LS16", "LS16 5AB,LS165AB", false},
		{"ls 16", "LS16 5AB,LS165AB", false},
		{"E17", "E17 3AA", false},
		{"E1W", "E1W 1AA", false},
		{"LS1", "LS1 6AE,ls16ae,LS16 5AB,LS165AB", false},
		{"E", "E1 7AA,E17 3AA,E1W 1AA", false},
		{"L16", "", false},
		{"LS1 6", "LS1 6AE,ls16ae", true},
		{"LS1+6", "LS1 6AE,ls16ae", true},
		{"LS1\u00a06", "LS1 6AE,ls16ae", true},
		{"LS16A", "LS1 6AE,ls16ae", true},
		{"LS16AE", "LS1 6AE,ls16ae", true},
		{"LS165", "LS16 5AB,LS165AB", true},
		{"LS16 5A", "LS16 5AB,LS165AB", true},
		{"E17A", "E1 7AA", true},
		{"E173", "E17 3AA", true},
		{"E1W1", "E1W 1AA", true},
		{"750", "75008", true},
	} {
		f := mustParseFilter(t, "Patient?address-postalcode="+c.value)
		var got []string
		for _, code := range stored {
			if f.fits(service.Resource{Type: "Patient", Body: []byte(`{"address":[{"use":"home","postalCode":"` + code + `"}]}`)}, time.Time{}) {
				got = append(got, code)
			}
		}
		if strings.Join(got, ",") != c.want || (f.fine != "") != c.finer {
			t.Errorf("%q matches %q, finer than a district = %v; want %q, %v", c.value, got, f.fine != "", c.want, c.finer)
		}
	}
}

func TestGroupsCountOnlyWhatHappened(t *testing.T) {
	t.Parallel()
	const refuted = `"verificationStatus":{"coding":[{"system":"v","code":"refuted"}]},"clinicalStatus":{"coding":[{"code":"active"}]}`
	for _, c := range []struct {
		filter, fields string
		// inExport is the result as a _typeFilter, and inGroup as a group's filter.
		inExport, inGroup bool
	}{
		{"Procedure", `"status":"completed"`, true, true},
		{"Procedure", `"id":"without-status"`, true, true},
		{"Procedure", `"status":"not-done"`, true, false},
		{"Procedure", `"status":" Not-Done"`, true, false},
		{"Procedure?status=completed", `"status":"not-done"`, false, false},
		{"Procedure?status=not-done", `"status":"not-done"`, true, true},
		{"Procedure?status=completed,http://hl7.org/fhir/event-status|not-done", `"status":"not-done"`, true, true},
		{"Procedure?_content=not-done", `"status":"not-done"`, true, false},
		{"Encounter", `"status":"cancelled"`, true, false},
		{"Encounter?status=cancelled", `"status":"cancelled"`, true, true},
		{"Observation", `"status":"cancelled"`, true, false},
		{"Observation?status=final", `"status":"final"`, true, true},
		{"Condition", refuted, true, false},
		{"Condition?clinical-status=active", refuted, true, false},
		{"Condition?clinical-status=resolved", refuted, false, false},
		{"Condition?verification-status=confirmed", refuted, false, false},
		{"Condition?verification-status=v|refuted", refuted, true, true},
		{"Appointment", `"status":"cancelled"`, true, false},
		{"ServiceRequest", `"status":"entered-in-error"`, true, false},
		{"MedicationRequest", `"status":"cancelled"`, true, false},
		{"MedicationRequest?status=cancelled", `"status":"cancelled"`, true, true},
	} {
		f := mustParseFilter(t, c.filter)
		r := service.Resource{Type: f.resourceType, Body: []byte("{" + c.fields + "}")}
		if inExport, inGroup := f.fits(r, time.Time{}), f.countsInGroup(r, time.Time{}); inExport != c.inExport || inGroup != c.inGroup {
			t.Errorf("%s on %s: in export = %v, in group = %v; want %v, %v", c.filter, r.Body, inExport, inGroup, c.inExport, c.inGroup)
		}
	}
}

func TestFiltersUseBritishDaysAndLooselyWrittenCodes(t *testing.T) {
	t.Parallel()
	procedure := service.Resource{Type: "Procedure", Body: []byte(
		`{"performedDateTime":"2025-06-30T23:30:00Z","code":{"coding":[{"system":"s","code":71651007},{"code":" X1 "}]}}`)}
	for query, want := range map[string]bool{
		"date=2025-07-01": true, "date=ge2025-07": true, "date=le2025-06-30": false, "date=2025-07-01T00:30:00": true,
		"date=2025-06-30T23:30:00Z": true, "code=s|71651007": true, "code=X1": true, "code=7165100": false,
	} {
		if got := mustParseFilter(t, "Procedure?"+query).fits(procedure, time.Time{}); got != want {
			t.Errorf("%s: %v, want %v", query, got, want)
		}
	}
}

func TestFilesHaveOneTypeAndALimit(t *testing.T) {
	files := filesOf([]segment{
		{List: outputList, Type: "Patient", Count: 60_000}, {List: deletedList, Type: "Bundle", Count: 1}, {List: outputList, Type: "Patient", Count: 40_000},
		{List: outputList, Type: "Immunization", Count: 2}, {List: outputList, Type: "Patient", Count: 3},
	})
	if len(files) != 4 || files[0].count != 2 || files[1].count != fileResources || files[2].count != 3 || files[3].list != deletedList {
		t.Errorf("%+v", files)
	}
}

type numbered struct{}

func (numbered) Name() string                { return "d" }
func (numbered) OfNumber(fhir.Number) string { return "p" }
func (numbered) ID(string, string) string    { return "i" }

// FuzzOrders checks that any request is rejected with an issue or can run, and that any stored resource is exported as
// valid JSON.
func FuzzOrders(f *testing.F) {
	f.Add("_type=Patient,Encounter&_typeFilter=Patient%3Fage%3Dge1,Encounter%3Fdate%3D2026&_elements=Patient.birthDate&_since=2026-01-01T00:00:00Z", samples["Encounter"])
	f.Add("_outputFormat=ndjson", `{"resourceType":"Parameters","meta":3,"class":"x","type":[1,[{"coding":{"code":2}}]],"parameter":[{"name":"patient"}]}`)
	f.Fuzz(func(t *testing.T, query, body string) {
		values, _ := url.ParseQuery(query)
		v, malformed := fhir.ParseJSON([]byte(body))
		o, err := parseExport(values, v, false)
		_, ungrouped := parseGroup(v)
		_, uncalled := parseRound(v)
		for _, err := range []error{err, ungrouped, uncalled} {
			if err != nil && !service.Is[*fhir.Issue](err) {
				t.Fatal(err)
			}
		}
		// The rule of invitations stands in for those of other services.
		rule := Visibility()[0]
		for resourceType := range parameters {
			rule.Type = resourceType
			x := &exporter{server: &server{policy: visibility.NewPolicy([]visibility.Rule{rule})}, pseudonyms: numbered{}}
			if malformed != nil || v.Properties == nil {
				return
			}
			one := service.Resource{Type: resourceType, Body: v.JSON()}
			for _, text := range o.Filters {
				filter, _ := parseFilter(text)
				filter.fits(one, time.Now())
			}
			for _, line := range [][]byte{x.pseudonymised(one, "9995939339"), x.filterView(one).Body, subset(one, o.Elements)} {
				if !json.Valid(line) {
					t.Fatalf("%s", line)
				}
			}
		}
	})
}

func TestAnEndedRegistrationMatchesNoPractice(t *testing.T) {
	body := `{"generalPractitioner":[{"identifier":{"value":"A83008","period":{"end":"2020-01-01"}}}]}`
	f := mustParseFilter(t, "Patient?general-practitioner=A83008")
	for day, want := range map[int]bool{1: true, 2: false} {
		now := time.Date(2020, 1, day, 12, 0, 0, 0, time.UTC)
		if got := f.fits(service.Resource{Type: "Patient", Body: []byte(body)}, now); got != want {
			t.Errorf("%s: got %t", now, got)
		}
	}
}
