package patientrecord

import (
	"encoding/xml"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir/clinical"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/service"
)

var now = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

func recordOf(resources ...string) *contents {
	found := &contents{asOf: now}
	for _, body := range resources {
		found.resources = append(found.resources, service.ResourceOf([]byte(body)))
	}
	return found
}

func TestSummarySections(t *testing.T) {
	medicine := func(status, day string) string {
		return `{"resourceType":"MedicationRequest","status":"` + status + `","authoredOn":"` + day +
			`T12:00:00Z","medicationCodeableConcept":{"text":"Aspirin"},"dosageInstruction":[{"text":"<2 a day"}]}`
	}
	implant := func(status string) string {
		return `{"resourceType":"DeviceUseStatement","status":"` + status + `","device":{"reference":"#d"},
			"contained":[{"resourceType":"Device","id":"d","type":{"text":"Pacemaker"},"owner":{"reference":"Organization/1"}}]}`
	}
	const nested = `{"resourceType":"Bundle","entry":[{"resource":{"section":[{"title":"Problems","text":{"div":"Gout"},"section":[
		{"code":{"coding":[{"code":"AllergiesHeader"}]},"text":{"div":"Latex"},"section":[{"text":{"div":"Kiwi"}}]}]}]}}]}`
	const dose = `{"resourceType":"Immunization","status":"completed","vaccineCode":{"text":"MMR"},
		"occurrenceDateTime":"2020-01-02","patient":{"reference":"#p"},"manufacturer":{"reference":"#m"}}`
	for name, c := range map[string]struct{ resource, section, want string }{
		"ordered a year ago": {medicine("completed", "2025-06-01"), "0", "2025-06-01: Aspirin; &lt;2 a day"},
		"ordered earlier":    {medicine("active", "2025-05-31"), "0", "No information"},
		"cancelled":          {medicine("cancelled", "2026-05-01"), "0", "No information"},
		"expired":            {medicine("stopped", "2026-05-01"), "0", "No information"},
		"a reducing course": {strings.Replace(medicine("active", "2026-05-01"), `{"text":"<2 a day"}`,
			`{"sequence":2,"text":"one"},{"sequence":1,"text":"two"},{"sequence":1,"text":"six"}`, 1), "0", "two; six; then one<"},
		"nested sections": {nested, "1", "summary: Latex<br/>Kiwi<"},
		"uncoded section": {nested, "2", "summary: Gout<"},
		"vaccination":     {dose, "3", "2020-01-02: MMR"},
		"implant":         {implant("active"), "3", "Pacemaker"},
		"removed implant": {implant("completed"), "3", ""},
	} {
		t.Run(name, func(t *testing.T) {
			const patient = `{"resourceType":"Patient","generalPractitioner":[{"reference":"Organization/1"}]}`
			body, err := buildSummary(recordOf(patient, c.resource), uuid.Max)
			if err == nil {
				err = validate.JSON(schema.R4, body)
			}
			got := gjson.GetBytes(body, "entry.0.resource.section."+c.section+".text.div").Str
			if err != nil || !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("got %q, %v, want %q", got, err, c.want)
			}
			for _, match := range regexp.MustCompile(`"reference":("[^"]*")`).FindAllStringSubmatch(string(body), -1) {
				if !strings.Contains(string(body), `"fullUrl":`+match[1]) {
					t.Errorf("%s is not in the document", match[1])
				}
			}
		})
	}
}

func TestSuppliedMedicineStaysForTwelveMonths(t *testing.T) {
	for _, c := range []struct {
		now, supplied, status string
		listed                bool
	}{
		{"2026-07-09T23:20:00Z", "2025-07-10T00:20:00+01:00", "stopped", true},
		{"2026-07-09T23:20:00Z", "2025-07-10T00:19:59+01:00", "completed", false},
		{"2026-07-09T23:20:00Z", "2026-07-01T12:00:00Z", "cancelled", false},
		{"2026-03-29T11:00:00Z", "2025-03-29T11:30:00Z", "active", false}, // only the later day has summer time
		{"2026-10-25T12:00:00Z", "2025-10-25T11:30:00Z", "active", true},  // only the earlier day has
		{"2028-02-29T12:00:00Z", "2027-02-28T12:00:00Z", "active", true},
		{"2028-02-29T12:00:00Z", "2027-02-27T12:00:00Z", "active", false},
	} {
		found := recordOf(`{"resourceType":"Patient"}`,
			`{"resourceType":"MedicationRequest","id":"1","status":"`+c.status+`","authoredOn":"2024-06-30T23:20:00Z",
				"medicationCodeableConcept":{"text":"Lithium"}}`,
			`{"resourceType":"MedicationDispense","authorizingPrescription":[{"reference":"MedicationRequest/1"}],
				"whenHandedOver":"`+c.supplied+`"}`)
		found.asOf, _ = time.Parse(time.RFC3339, c.now)
		body, err := buildSummary(found, uuid.Max)
		if listed := strings.Contains(string(body), "2024-07-01: Lithium"); err != nil || listed != c.listed {
			t.Errorf("%+v: listed %t, %v", c, listed, err)
		}
	}
}

// FuzzNarrative checks that the text of any narrative becomes well-formed XML, with no markup from its source.
func FuzzNarrative(f *testing.F) {
	f.Add("<title/><![CDATA[a<b]]><p>c&#1;<tr><td>&amp;<td>")
	f.Fuzz(func(t *testing.T, div string) {
		var parsed struct {
			Lines []string `xml:"p"`
		}
		lines := strings.Split(clinical.ReadNarrative(div).Text(), "\n")
		err := xml.Unmarshal([]byte(narrative(lines).Get("div").Str()), &parsed)
		if err != nil || strings.Join(parsed.Lines, "\n") != strings.Join(lines, "\n") {
			t.Errorf("%q became %q: %v", lines, parsed.Lines, err)
		}
	})
}

func FuzzParameters(f *testing.F) {
	f.Add(`{"resourceType":"Parameters","parameter":[{"name":"_at","valueInstant":"2026-06-01T13:00:00 01:00"}]}`)
	f.Add(`{"resourceType":"Parameters","parameter":[null,{"name":"_at","valueInstant":"0001-01-01T00:00:00Z"}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		p := parameters{}
		if p.addBody([]byte(body)) != nil {
			return
		}
		if at, err := p.pastTime(now); err == nil && (at.After(now) || at.IsZero() != (p["_at"] == nil)) {
			t.Errorf("%q is read as %v", p["_at"], at)
		}
	})
}
