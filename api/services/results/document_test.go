package results

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/rest"
)

const minimal = `{"resourceType":"Bundle","type":"document","entry":[
	{"fullUrl":"o","resource":{"resourceType":"Organization","identifier":[{"system":"` + rest.OrganisationSystem + `","value":"A83008"}]}},
	{"fullUrl":"p","resource":{"resourceType":"PractitionerRole","organization":{"reference":"o"}}},
	{"fullUrl":"s","resource":{"resourceType":"ServiceRequest","requester":{"reference":"p"}}},
	{"resource":{"resourceType":"Composition","extension":[{"url":"` + basedOnExtension + `","valueReference":{"reference":"s"}}],
		"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9996200027"}}}}]}`

func TestParseDocument(t *testing.T) {
	with := func(path, value string) string {
		body, _ := sjson.Set(minimal, path, value)
		return body
	}
	for _, c := range [][2]string{ // a body, and the start of its error
		{with("entry.3.resource.author.0.reference", "urn:uuid:nowhere"), "accepted"},
		{"", "Resources must be provided as a bundle of type 'document'"},
		{"{", "Invalid payload provided."},
		{minimal + strings.Repeat(" ", maxDocumentBytes), "The request body is larger than 900 KiB"},
		{with("id", "1"), "Bundles cannot be defined with an existing ID"},
		{with("type", "collection"), "Resource must be a bundle of type 'document'"},
		{with("entry.0.resource.resourceType", "Basic"), "Document must include an Organization resource"},
		{with("entry.4.resource.resourceType", "Composition"), "Document must include a single Composition resource"},
		{with("entry.3.resource.extension.0.url", "urn:x"), "Composition does not define a valid basedOn-order-or-requisition"},
		{with("entry.2.resource.requester", ""), "ServiceRequest does not define a valid requester"},
		{with("entry.2.resource.requester.reference", "o"), "PractitionerRole resource not found with provided reference"},
		{with("entry.0.resource.identifier.1.system", rest.OrganisationSystem), "Organization must have exactly one"},
		{with("entry.3.resource.subject.identifier.value", "9996200028"), "Composition does not define a valid subject"},
		{with("entry.3.resource.date", "2025-02-30"), "Composition.date"},
	} {
		_, err := parseDocument([]byte(c[0]))
		got := "accepted"
		if issue, rejected := errors.AsType[*fhir.Issue](err); rejected {
			got = issue.Diagnostics
		}
		if !strings.HasPrefix(got, c[1]) {
			t.Errorf("%q, want %q", got, c[1])
		}
	}
}

func TestEmbargo(t *testing.T) {
	now := time.Date(2025, 6, 8, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		status  string
		age     time.Duration
		visible bool
	}{{"final", embargo - 1, false}, {"final", embargo, true}, {"corrected", embargo, true}, {"preliminary", embargo, false}} {
		res := result{Status: c.status, Sender: "lab", Changed: now.Add(-c.age), Last: now, Requester: "A83008"}
		if res.isVisibleTo(access.Caller{Mode: access.Patient, Organisation: "A83008"}, now) != c.visible {
			t.Errorf("wrong visibility for %+v", c)
		}
	}
}

// FuzzParseDocument checks that searches can show every accepted document as valid FHIR.
func FuzzParseDocument(f *testing.F) {
	f.Add(minimal)
	f.Fuzz(func(t *testing.T, body string) {
		if d, err := parseDocument([]byte(body)); err == nil {
			if faults := contentRules.Check(reportOf(d.bundle)); faults != nil {
				t.Error(faults)
			}
		}
	})
}
