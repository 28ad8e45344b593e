package recordview

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir/schema"
)

// shownType is a type of resource that the record view shows.
type shownType struct {
	name, fields string
	render       func(resource string) string
	// more has the values of the flags that are neither a boolean nor a code at the top level, by path.
	more map[string]string
	// irrelevant says why an element, or one value of it as in "status=draft", need not change the page.
	irrelevant map[string]string
}

func foundAt(suffix string) func(string) string {
	return func(resource string) string {
		return renderPerson(session{}, adult, map[string]reply{suffix: bundleOf(resource)})
	}
}

func ownAt(suffix string) func(string) string {
	return func(resource string) string {
		return renderPerson(session{Patient: true}, adult, map[string]reply{suffix: bundleOf(resource)})
	}
}

func inSummary(resource string) string { return renderPerson(session{}, adult, summaryWith(resource)) }

func inResult(resource string) string { return renderResult(resource) }

const (
	rejected   = "the service rejects it"
	oneValue   = "the service stores only one value"
	senderOnly = "it is the sender's own label; the patient's restriction decides what is shown"
)

var shownTypes = []shownType{
	{
		name: "Patient", render: func(r string) string { return renderPerson(session{}, r[1:len(r)-1], nil) },
		more: map[string]string{"meta.security.0.code": "U R", "generalPractitioner.0.identifier.period.end": "2020 2030"},
		irrelevant: map[string]string{"active": "a record is withdrawn by invalidation, which has its own page",
			"multipleBirthBoolean": "it only serves matching"},
	},
	{
		name: "Composition", render: inSummary, fields: `"section":[{"title":"Drugs","text":{"div":"Warfarin"}}],`,
		more:       map[string]string{"section.0.code.coding.0.code": "RepeatMedsHeader DiscRepeatMedsHeader AllergiesHeader"},
		irrelevant: map[string]string{"status": oneValue, "confidentiality": senderOnly},
	},
	{
		name: "AllergyIntolerance", render: inSummary, fields: `"code":{"text":"Latex"},`,
		more: map[string]string{"clinicalStatus.coding.0.code": "active inactive resolved",
			"verificationStatus.coding.0.code": "confirmed unconfirmed refuted", "reaction.0.severity": "mild severe"},
		irrelevant: map[string]string{"category": "the name says what the substance is",
			"criticality=low": "every current allergy is an alarm"},
	},
	{
		name: "MedicationRequest", render: foundAt("/$everything"),
		fields: `"extension":[{"extension":[{"url":"lineItemPendingCancellation"}]}],`,
		more:   map[string]string{"extension.0.extension.0.valueBoolean": "true false"},
		irrelevant: map[string]string{"intent": "every item is an order", "priority": "it concerns only the pharmacy",
			"reportedBoolean": "every order comes from its prescriber"},
	},
	{name: "MedicationDispense", irrelevant: map[string]string{"status": "the whole record has only supplies in effect"}},
	{
		name: "DocumentReference", render: foundAt(pointersSuffix), fields: `"content":[{"attachment":{"url":"urn:a"}}],`,
		more: map[string]string{"context.period.end": "2020 2030",
			"content.0.format.code": "urn:nhs-ic:unstructured urn:nhs-ic:record-contact"},
		irrelevant: map[string]string{"status": oneValue},
	},
	{
		name: "Immunization", render: foundAt("/Immunization"),
		irrelevant: map[string]string{"isSubpotent": rejected, "primarySource": "a reported dose counts as given"},
	},
	{
		name: "DeviceUseStatement", render: foundAt("/DeviceUseStatement"), fields: `"contained":[{"resourceType":"Device"}],`,
		more: map[string]string{"contained.0.status": "active inactive entered-in-error unknown",
			"contained.0.safety.0.text": "safe unsafe"},
		irrelevant: map[string]string{"status=entered-in-error": "the service does not list it",
			"status=intended": rejected, "status=stopped": rejected, "status=on-hold": rejected},
	},
	{name: "ServiceRequest", render: ownAt("/ServiceRequest"), irrelevant: map[string]string{
		"intent": "every request is a referral", "asNeededBoolean": "the receiver schedules the care"}},
	{name: "Appointment", render: ownAt("/Appointment")},
	{name: "Task", render: ownAt("/Task"), irrelevant: map[string]string{
		"intent": "every task is an application or a transfer", "priority": "it concerns only the practice"}},
	{name: "DiagnosticReport", render: foundAt("/DiagnosticReport")},
	{name: "DiagnosticReport", render: inResult},
	{name: "Composition", render: inResult, fields: `"subject":{"identifier":{"value":"9995000008"}},`,
		irrelevant: map[string]string{"confidentiality": senderOnly}},
	{name: "Specimen", render: inResult, more: map[string]string{"condition.0.text": "clotted haemolysed"}},
	{name: "Observation", render: inResult, more: observationFlags},
	{name: "Observation", more: observationFlags, fields: `"code":{"text":"Hearing: some results were not stored"},`,
		render: func(r string) string {
			return renderPerson(session{}, `"birthDate":"2026-01-01"`, map[string]reply{"/$everything": bundleOf(r)})
		}},
}

var observationFlags = map[string]string{"interpretation.0.coding.0.code": "N H HH L LL A AA",
	"dataAbsentReason.coding.0.code": "error not-performed"}

// flags returns the values of every boolean and code that FHIR defines for the type, and of its other flags.
func (s shownType) flags() map[string][]string {
	all := map[string][]string{}
	for _, e := range schema.R4.Resource(s.name).Elements {
		if e.Kind == schema.Boolean {
			all[e.Name] = []string{"true", "false"}
		} else if e.Kind == schema.Code && e.Name != "language" {
			all[e.Name] = schema.R4.Codes(&e)
		}
	}
	for path, values := range s.more {
		all[path] = strings.Fields(values)
	}
	return all
}

// Each value of a status or flag gives a page of its own, unless it is listed as irrelevant. Corrections that replace or
// remove a record are tested with their services.
func TestEveryStatusChangesThePageOrIsIrrelevant(t *testing.T) {
	calls := regexp.MustCompile(`(?s)<details class="call">.*?</details>`) // they have random IDs
	for _, s := range shownTypes {
		flags := s.flags()
		for exception := range s.irrelevant {
			path, value, _ := strings.Cut(exception, "=")
			if !slices.ContainsFunc(flags[path], func(v string) bool { return value == "" || v == value }) {
				t.Errorf("%s has no %s", s.name, exception)
			}
		}
		for path, values := range flags {
			seen := map[string]string{}
			for _, value := range values {
				if s.irrelevant[path] != "" || s.irrelevant[path+"="+value] != "" {
					continue
				}
				if value != "true" && value != "false" {
					value = `"` + value + `"`
				}
				resource, _ := sjson.SetRaw(`{`+s.fields+`"resourceType":"`+s.name+`"}`, path, value)
				page := withoutTags(calls.ReplaceAllString(s.render(resource), ""))
				if other := seen[page]; other != "" {
					t.Errorf("%s.%s: %s looks like %s", s.name, path, value, other)
				}
				seen[page] = value
			}
		}
	}
}
