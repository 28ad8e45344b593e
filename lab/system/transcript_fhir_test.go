package system

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/fhir/xml"
)

// responseRules returns the rules for the FHIR in a response. A service may return stored content that it accepted
// under one of its documented exceptions, so those exceptions apply here too.
func responseRules(path string, body []byte) validate.Rules {
	rules := validate.Rules{Release: schema.R4, SeveralNumbers: true}
	switch {
	case strings.Contains(path, "/STU3/"), strings.HasPrefix(path, "/messageexchange/") && bytes.Contains(body, []byte("Extension-RoutingDemographics-1")):
		rules.Release = schema.STU3
	case strings.HasPrefix(path, "/summary-care-record/"), strings.Contains(path, "/$everything"):
		rules.ShortLastUpdated = true
		rules.Optional = []validate.Field{{Path: "Composition.title"}, {Path: "Condition.subject"}}
	case strings.HasPrefix(path, "/booking-and-referral/"):
		rules.Optional = []validate.Field{{Path: "Slot.schedule"}}
	}
	return rules
}

// nationalForms lists where a national API departs from FHIR and its clients depend on that. docs/guides/validation.md has the
// same list. A fault is excused only if its path begins with path and the response matches form.
var nationalForms = []struct {
	path string
	form *regexp.Regexp
}{
	{"OperationOutcome.issue[0].code", regexp.MustCompile(`"code":"token".*Cannot retrieve more than one result`)},
	{"Patient.deceasedDateTime", regexp.MustCompile(`"deceasedDateTime":"[0-9-]{10}T[0-9:]{8}"`)},
	{"MessageDefinition.useContext[0].", regexp.MustCompile(`"useContext":\[\{"code":\[`)},
	{"Subscription.reason", regexp.MustCompile(`"reason":"","criteria":"eventType=`)},
	{"Subscription.hydration", regexp.MustCompile(`"criteria":"eventType=`)},
}

func isNationalForm(fault validate.Fault, body []byte) bool {
	for _, n := range nationalForms {
		if strings.HasPrefix(fault.Path, n.path) && n.form.Match(body) {
			return true
		}
	}
	return false
}

// invalidFHIR returns the faults of the FHIR resources in a response body, which may be XML, JSON or NDJSON. It returns
// nil for a body that is not FHIR.
func invalidFHIR(path string, header http.Header, body []byte) error {
	rules, contentType := responseRules(path, body), header.Get("Content-Type")
	parse, documents := fhir.ParseJSON, [][]byte{body}
	switch {
	case len(body) == 0:
		return nil
	case strings.Contains(contentType, "fhir+ndjson"):
		documents = bytes.Split(bytes.TrimSpace(body), []byte("\n"))
	case strings.Contains(contentType, "fhir+xml") && rules.Release == schema.STU3:
		parse = xml.STU3.Parse
	case strings.Contains(contentType, "fhir+xml"):
		parse = xml.R4.Parse
	}
	for _, document := range documents {
		resource, err := parse(document)
		if err != nil && strings.Contains(contentType, "fhir") {
			return err
		}
		if err != nil || resource.Get("resourceType") == nil {
			continue
		}
		faults := slices.DeleteFunc(rules.Check(resource), func(f validate.Fault) bool { return isNationalForm(f, document) })
		if len(faults) > 0 {
			return faults
		}
	}
	return nil
}

func TestInvalidResponsesAreDetected(t *testing.T) {
	const good, bad = `{"resourceType":"Patient","gender":"male"}`, `{"resourceType":"Patient","gender":"m"}`
	for _, c := range []struct {
		contentType, body string
		valid             bool
	}{
		{"application/fhir+json", good, true},
		{"application/fhir+json", bad, false},
		{"application/json", bad, false},
		{"application/fhir+ndjson", good + "\n" + good + "\n", true},
		{"application/fhir+ndjson", good + "\n" + bad + "\n", false},
		{"application/fhir+xml", `<Patient xmlns="http://hl7.org/fhir"><gender value="m"/></Patient>`, false},
		{"application/fhir+json", "{", false},
		{"text/csv", "a,b", true},
	} {
		if err := invalidFHIR("/", http.Header{"Content-Type": {c.contentType}}, []byte(c.body)); (err == nil) != c.valid {
			t.Errorf("%s %s: %v", c.contentType, c.body, err)
		}
	}
}
