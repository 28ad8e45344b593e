package dos

import (
	"strings"
	"testing"

	"vertebra/api/fhir"
)

// staffService has the word secret in every place that patients must not see.
const staffService = `{"resourceType":"HealthcareService","id":"1","name":"Clinic","comment":"secret",
	"text":{"status":"generated","div":"<div>secret<script>a()</script></div>"},"endpoint":[{"reference":"secret"}],
	"type":[{"coding":[{"code":"a"}]},{"extension":[{"url":"secret"}]}],
	"location":[{"reference":"#site","display":"secret"}],
	"contained":[{"resourceType":"Practitioner","id":"secret"},{"resourceType":"Location","id":"site",
		"telecom":[{"value":"secret"}],"address":{"city":"Leeds"},"position":{"latitude":53,"longitude":-1}}],
	"telecom":[{"value":"secret"},{"value":"secret","extension":[{"url":"urn:vertebra:public","valueBoolean":false}]},
		{"value":"secret","extension":[{"url":"` + commentExtension + `","valueString":"Non-public"}]},
		{"value":"999","extension":[{"url":"` + commentExtension + `","valueString":"Public"}]},
		{"value":"111","extension":[{"url":"secret"},{"url":"urn:vertebra:public","valueBoolean":true}]}],
	"availableTime":[{"allDay":true,"extension":[{"url":"secret"}]}],
	"extension":[{"url":"secret"},{"url":"urn:vertebra:capacity","valueCode":"green"},
		{"url":"urn:vertebra:age-range","valueRange":{"low":{"value":16}}}]}`

func TestPatientsSeeOnlyPublicFields(t *testing.T) {
	want := parse(t, `{"resourceType":"HealthcareService","id":"1","name":"Clinic","type":[{"coding":[{"code":"a"}]}],
		"location":[{"reference":"#site"}],"availableTime":[{"allDay":true}],"contained":[
			{"resourceType":"Location","id":"site","address":{"city":"Leeds"},"position":{"latitude":53,"longitude":-1}}],
		"telecom":[{"value":"999","extension":[{"url":"urn:vertebra:public","valueBoolean":true}]},
			{"value":"111","extension":[{"url":"urn:vertebra:public","valueBoolean":true}]}],
		"extension":[{"url":"urn:vertebra:age-range","valueRange":{"low":{"value":16}}},
			{"url":"urn:vertebra:capacity","valueCode":"red"}]}`)
	if got := entryOf(Match{Resource: parse(t, staffService), Capacity: "red"}, true).Value; !fhir.Equal(got, want) {
		t.Errorf("got %s", got.JSON())
	}
}

func TestStaffSeeNoStoredCapacityOrScript(t *testing.T) {
	got := string(entryOf(Match{Resource: parse(t, staffService), Capacity: "red"}, false).Value.JSON())
	for text, want := range map[string]bool{`"comment"`: true, `"red"`: true, "green": false, "script": false} {
		if strings.Contains(got, text) != want {
			t.Errorf("the presence of %s should be %v: %s", text, want, got)
		}
	}
}
