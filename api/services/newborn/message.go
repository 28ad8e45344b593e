package newborn

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

const (
	// eventSystem is the code system of event types, which are also the categories of the results.
	eventSystem = "https://fhir.nhs.uk/STU3/CodeSystem/EventType-1"
	odsSystem   = "https://fhir.nhs.uk/Id/ods-organization-code"
	// maxBytes limits the results of one screening. A dozen results take about 10 KiB.
	maxBytes = 64 << 10
)

// eventNames holds the display names of the event types that carry results.
var eventNames = map[string]string{
	"blood-spot-test-outcome-1": "Blood Spot Test Outcome",
	"newborn-hearing-1":         "Newborn Hearing",
	"nipe-outcome-1":            "NIPE Outcome",
}

// message is an event message about one screening.
type message struct {
	service.PublishedMessage
	header, encounter gjson.Result
	resources         []gjson.Result
	byURL             map[string]gjson.Result
	// childURLs holds the URLs of the Patient entries that stand for the child.
	childURLs map[string]bool
}

// readMessage reports false unless the message is about a screening whose Encounter has an identifier.
func readMessage(published service.PublishedMessage) (*message, bool) {
	if eventNames[published.Event] == "" {
		return nil, false
	}
	entries := gjson.GetBytes(published.Bundle.JSON(), "entry")
	m := &message{PublishedMessage: published, header: entries.Get("0.resource"),
		byURL: map[string]gjson.Result{}, childURLs: map[string]bool{}}
	for _, entry := range entries.Array() {
		m.resources = append(m.resources, entry.Get("resource"))
		if url := entry.Get("fullUrl").Str; url != "" {
			m.byURL[url] = entry.Get("resource")
		}
	}
	// A message could also describe the mother or a twin, so a Patient without a number must be the only one.
	patients := entries.Get(`#(resource.resourceType=="Patient")#`).Array()
	for _, entry := range patients {
		number, url := identifier(entry.Get("resource"), people.NumberSystem), entry.Get("fullUrl").Str
		m.childURLs[url] = url != "" && (number == string(m.Person) || number == "" && len(patients) == 1)
	}
	m.encounter = m.byURL[m.header.Get("focus.0.reference").Str]
	return m, m.encounter.Get("identifier.0.value").Str != ""
}

// name returns a hash of the scope, the event type and the Encounter's identifier.
func (m *message) name(scope ...string) string {
	id := m.encounter.Get("identifier.0")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", append(scope, m.Event, id.Get("system").Str, id.Get("value").Str)))
	return hex.EncodeToString(sum[:16])
}

// identifier returns the value, without spaces, that a resource or a reference has in a system of identifiers.
func identifier(v gjson.Result, system string) string {
	for _, id := range v.Get("identifier").Array() {
		if id.Get("system").Str == system {
			return strings.ReplaceAll(id.Get("value").Str, " ", "")
		}
	}
	return ""
}

// isChild reports whether a reference leads to the child for whom the message was published.
func (m *message) isChild(subject gjson.Result) bool {
	if number := identifier(subject, people.NumberSystem); number != "" {
		return number == string(m.Person)
	}
	url := subject.Get("reference").Str
	return m.childURLs[url] || strings.HasSuffix("/"+url, "/Patient/"+string(m.Person))
}

// updated returns the time that orders the messages about a screening.
func (m *message) updated() time.Time {
	updated, _ := fhir.ParseDateTime(m.header.Get("meta.lastUpdated").Str) // the events service has checked it
	return updated.Time
}

func (m *message) withdraws() bool {
	return m.Withdraws || m.encounter.Get("status").Str == "entered-in-error"
}

// corrects reports whether the message says that it replaces or withdraws an earlier one.
func (m *message) corrects() bool { return m.Updates || m.withdraws() }

// screening returns the state that the message gives the screening stored at key. If a result is invalid or does not
// fit, a notice follows the others, so that they cannot pass for the whole outcome.
func (m *message) screening(key record.Key) screening {
	s := screening{Updated: m.updated(), Withdrawn: m.withdraws(), Corrects: m.corrects()}
	if s.Withdrawn {
		return s
	}
	size, incomplete := 0, false
	for _, source := range m.resources {
		kind := source.Get("resourceType").Str
		if kind != "Procedure" && kind != "Observation" || source.Get("status").Str == "entered-in-error" ||
			!m.isChild(source.Get("subject")) {
			continue
		}
		body, err := json.Marshal(json.RawMessage(m.observation(source, key, len(s.Results)).JSON())) // as it is stored
		if size += len(body); size > maxBytes {
			incomplete = true
			break
		}
		if err != nil || validate.JSON(schema.R4, body) != nil {
			incomplete = true
			continue
		}
		s.Results = append(s.Results, body)
	}
	if incomplete {
		s.Results = append(s.Results, notice(key, len(s.Results), eventNames[m.Event], "invalid or too large"))
	}
	return s
}

// notice returns an Observation that tells the reader of the record that results were published but not stored.
func notice(key record.Key, index int, title, reason string) json.RawMessage {
	absent := fhir.Object("system", "http://terminology.hl7.org/CodeSystem/data-absent-reason", "code", "error")
	return fhir.Object("resourceType", "Observation", "id", resultID(key, index), "status", "unknown",
		"code", fhir.Object("text", title+": some results were not stored"), "subject", subjectOf(key),
		"dataAbsentReason", fhir.Object("coding", fhir.Array(absent), "text", reason)).JSON()
}

// observation converts an STU3 Procedure or Observation. The outcome of a Procedure becomes the value.
func (m *message) observation(source gjson.Result, key record.Key, index int) *fhir.Value {
	concept := func(path string) *fhir.Value { return visibility.ConceptWithText(source.Get(path)) }
	var effective, performer, absentReason *fhir.Value
	for _, path := range []string{"performedDateTime", "effectiveDateTime", "performedPeriod.start"} {
		effective = cmp.Or(effective, visibility.DateTime(source.Get(path)))
	}
	responsible := m.header.Get("responsible")
	organisation := m.byURL[responsible.Get("reference").Str]
	if code := cmp.Or(identifier(organisation, odsSystem), identifier(responsible, odsSystem)); code != "" {
		performer = fhir.Array(fhir.Object("identifier", fhir.Object("system", odsSystem, "value", code),
			"display", visibility.Text(organisation.Get("name"))))
	}
	value := fhir.Object("valueCodeableConcept", cmp.Or(concept("outcome"), concept("valueCodeableConcept")),
		"valueQuantity", visibility.QuantityWithText(source.Get("valueQuantity")),
		"valueString", visibility.Text(source.Get("valueString")),
		"valueBoolean", visibility.Boolean(source.Get("valueBoolean")))
	if len(value.Properties) == 0 {
		absentReason = cmp.Or(concept("notDoneReason"), concept("dataAbsentReason"))
	}
	event := fhir.Object("system", eventSystem, "code", m.Event, "display", eventNames[m.Event])
	category := fhir.Object("coding", fhir.Array(event))
	result := fhir.Object("resourceType", "Observation", "id", resultID(key, index), "status", statusOf(source),
		"category", fhir.Array(category), "code", cmp.Or(concept("code"), category), "subject", subjectOf(key),
		"effectiveDateTime", cmp.Or(effective, visibility.DateTime(m.encounter.Get("period.start"))),
		"performer", performer, "dataAbsentReason", absentReason)
	result.Properties = append(result.Properties, value.Properties...)
	if flag := concept("interpretation"); flag != nil {
		result.Set("interpretation", fhir.Array(flag))
	}
	if sites := source.Get("bodySite").Array(); len(sites) == 1 { // an Observation cannot have several
		if site := visibility.ConceptWithText(sites[0]); site != nil {
			result.Set("bodySite", site)
		}
	}
	return result
}

// statusOf returns the status of the Observation that stands for a Procedure or an Observation.
func statusOf(source gjson.Result) string {
	switch status := source.Get("status").Str; {
	case source.Get("resourceType").Str == "Observation":
		return status
	case source.Get("notDone").Bool() || status == "aborted":
		return "cancelled"
	case status == "completed":
		return "final"
	case status == "unknown":
		return status
	}
	return "preliminary"
}
