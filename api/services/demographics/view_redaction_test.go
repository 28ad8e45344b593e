package demographics_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
)

// ownRecord returns a shard with one Patient that has an address and the given confidentiality.
func ownRecord(t *testing.T, code string) *shelf {
	t.Helper()
	seed, err := demographics.ParseSeed([]byte(`{"resource":{"resourceType":"Patient","id":"9990000042","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000042"}],
		"meta":{"security":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":"` + code + `"}]},"gender":"female","birthDate":"1984-03-02",
		"name":[{"id":"1","use":"usual","period":{"start":"2020-01-01"},"given":["Jane"],"family":"May"}],
		"address":[{"id":"2","use":"home","period":{"start":"2020-01-01"},"line":["1 Secret Street","","","Bath"],"postalCode":"LS1 6AE"}],
		"telecom":[{"id":"3","period":{"start":"2020-01-01"},"system":"phone","use":"mobile","value":"01632960587"}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	s := newShelf()
	d, err := runLoad(s, seed)
	if err != nil {
		t.Fatal(err)
	}
	d.Mutation.Time = time.Now().UnixMicro()
	s.MustApply(t, d.Mutation)
	return s
}

// TestCopies checks that demographics embedded in other resources are redacted like the Patient, and that clinical data
// remains.
func TestCopies(t *testing.T) {
	const copied = `{"resourceType":"Bundle","entry":[
		{"fullUrl":"urn:p","resource":{"resourceType":"Patient","id":"p","text":{"div":"Jane May, LS1 6AE"},"birthDate":"1984-03-02","gender":"female","photo":[{"url":"me"}],"_birthDate":{"id":"time"},
			"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000042","assigner":{"display":"Y12345"}},{"system":"urn:practice:Y12345","value":"77"}],
			"name":[{"family":"May","given":["Jane"]}],"address":[{"line":["9 Older Road"],"postalCode":"M1 1AE"}],"generalPractitioner":[{"reference":"urn:gp"}],"managingOrganization":{"reference":"Organization/o"}}},
		{"fullUrl":"urn:r","resource":{"resourceType":"RelatedPerson","id":"r","name":[{"family":"Brown","given":["Thomas"]}],"telecom":[{"value":"+441632960111"}]}},
		{"fullUrl":"urn:gp","resource":{"resourceType":"PractitionerRole","id":"gp","organization":{"reference":"urn:surgery"}}},
		{"fullUrl":"urn:surgery","resource":{"resourceType":"Organization","id":"surgery","name":"Hidden Town Surgery"}},
		{"fullUrl":"https://x/Organization/o","resource":{"resourceType":"Organization","id":"o","name":"Hidden Trust"}},
		{"fullUrl":"urn:w","resource":{"resourceType":"Organization","id":"w","name":"Who wrote it"}},
		{"fullUrl":"urn:c","resource":{"resourceType":"Composition","id":"c","subject":{"reference":"urn:p","display":"Jane May of Y12345"},"author":[{"reference":"urn:w"}],
			"section":[{"title":"Care","text":{"div":"<p>Jane May (born 02-Mar-1984) lives at 1, secret street, LS16AE; ring 01632 960 587, or Thomas Brown on 01632-960111. Was at 9 older road, m1 1ae. A Bath a day. Brown sputum. May have 20 mg.</p>"}}]}},
		{"resource":{"resourceType":"Condition","onsetDateTime":"1984-03-02","subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000042"},"display":"at Y12345"}}},
		{"resource":{"resourceType":"DocumentReference","contained":[{"resourceType":"Patient","id":"q","telecom":[{"value":"01632960587"}]}],
			"context":{"sourcePatientInfo":{"reference":"#q","identifier":{"system":"urn:practice:Y12345","value":"77"},"display":"1 Secret Street"}}}},
		{"resource":{"resourceType":"Provenance","signature":[{"when":"2026-01-01","data":"c2VjcmV0"}]}}]}`
	where := []string{"Secret", "LS1", "ls16ae", "960587", "960 587", "Y12345", "Older", "M1 1AE", "m1 1ae", "Hidden", "Thomas", "960111", "c2VjcmV0", "photo", "_birthDate"}
	who := []string{"Jane", `"May"`, "02-Mar", `"birthDate"`, `"gender"`}
	care := []string{`"9990000042"`, "A Bath a day. Brown sputum.", "have 20 mg", `"onsetDateTime":"1984-03-02"`, "Who wrote it", `"author":[{"reference":"urn:w"}]`, `"subject":{"reference":"urn:p"}`, `"when":"2026-01-01"`}
	for _, c := range []struct {
		code         string
		caller       access.Caller
		hidden, told []string
	}{
		{"U", worker, nil, []string{copied}},
		{"R", worker, where, slices.Concat(care, []string{`"family":"May"`, `"birthDate":"1984-03-02"`, `"gender":"female"`, "May have 20 mg"})},
		{"R", access.Caller{Mode: access.PrivilegedApplication}, nil, []string{copied}},
		{"V", worker, slices.Concat(where, who), care},
		{"V", access.Caller{Mode: access.PrivilegedApplication}, slices.Concat(where, who), care},
	} {
		concealed, err := demographics.RedactionFor(ownRecord(t, c.code), c.caller, "9990000042")
		if err != nil {
			t.Fatal(err)
		}
		body, err := concealed.JSON([]byte(copied))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fhir.ParseJSON(body); err != nil {
			t.Error(err)
		}
		for _, text := range c.hidden {
			if strings.Contains(string(body), text) {
				t.Errorf("%s as %s: says %s: %s", c.code, c.caller.Mode, text, body)
			}
		}
		for _, text := range c.told {
			if !strings.Contains(string(body), text) {
				t.Errorf("%s as %s: does not say %s: %s", c.code, c.caller.Mode, text, body)
			}
		}
	}
}
