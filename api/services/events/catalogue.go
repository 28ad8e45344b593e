package events

import (
	"slices"
	"strings"
	"unicode"
)

// Lifecycle is how far an event type is on its way out.
type Lifecycle string

// The stages of an event type's life (contract 3.1). What is not said to be otherwise is Active.
const (
	Active Lifecycle = ""
	// Deprecated: a new subscription is accepted with a warning.
	Deprecated Lifecycle = "deprecated"
	// NoLongerSupported: a new subscription is refused, what there is goes on.
	NoLongerSupported Lifecycle = "no-longer-supported"
	// Withdrawn: nothing is told any more.
	Withdrawn Lifecycle = "withdrawn"
)

// Known reports whether it is one of the stages.
func (l Lifecycle) Known() bool {
	return slices.Contains([]Lifecycle{Active, Deprecated, NoLongerSupported, Withdrawn}, l)
}

// MessageType is what the catalogue says of a family of messages. The number behind
// the name is data: pds-birth-notification-2 is told as -1 is.
type MessageType struct {
	Family, Display string
	// Workflow is that of its messages without the number.
	Workflow string
	// Own: made from changes of demographics, so that nobody may publish one.
	Own bool
	// Resources are the types that may stand behind the header.
	Resources []string
}

// messageTypes is the catalogue of contract 3.1.
func messageTypes() []MessageType {
	return []MessageType{
		{Family: "pds-birth-notification", Display: "PDS Birth Notification", Workflow: "BIRTHNOTIFICATION", Own: true},
		{Family: "pds-change-of-address", Display: "PDS Change of Address", Workflow: "CHANGEOFADDRESS", Own: true},
		{Family: "pds-change-of-gp", Display: "PDS Change of GP", Workflow: "CHANGEOFGP", Own: true},
		{Family: "pds-death-notification", Display: "PDS Death Notification", Workflow: "DEATHNOTIFICATION", Own: true},
		{Family: "pds-record-change", Display: "PDS Record Change", Workflow: "PDSRECORDCHANGE", Own: true},
		{"newborn-hearing", "Newborn Hearing", "NEWBORNHEARING", false, screeningResources()},
		{"nipe-outcome", "NIPE Outcome", "NIPEOUTCOME", false, screeningResources()},
		{"blood-spot-test-outcome", "Blood Spot Test Outcome", "BLOODSPOTTESTOUTCOME", false,
			[]string{"Organization", "HealthcareService", "Patient", "Procedure", "DiagnosticReport", "Encounter", "Location"}},
		{"vaccinations", "Vaccinations", "VACCINATIONS", false,
			[]string{"Immunization", "Organization", "Patient", "HealthcareService", "Encounter", "Practitioner", "PractitionerRole", "Location"}},
		{"professional-contacts", "Professional Contacts", "PROFESSIONALCONTACTS", false,
			[]string{"Organization", "Patient", "EpisodeOfCare", "CareTeam", "Practitioner"}},
	}
}

func screeningResources() []string {
	return []string{"Organization", "HealthcareService", "Patient", "Encounter", "Procedure", "Observation", "Practitioner", "PractitionerRole", "Location"}
}

// messageType finds the family of an event's name, such as vaccinations-1.
func messageType(event string) (MessageType, bool) {
	family, ok := familyOf(event)
	if !ok {
		return MessageType{}, false
	}
	for _, t := range messageTypes() {
		if t.Family == family {
			return t, true
		}
	}
	return MessageType{}, false
}

// IsMessage reports whether the catalogue has messages of an event's name.
func IsMessage(event string) bool {
	_, ok := messageType(event)
	return ok
}

// maxEventBytes bounds the name of an event type.
const maxEventBytes = 100

// familyOf is the name of an event type without its version.
func familyOf(event string) (string, bool) {
	at := strings.LastIndexByte(event, '-')
	if at <= 0 || len(event) > maxEventBytes || !digits(event[at+1:]) || strings.ContainsFunc(event, notInName) {
		return "", false
	}
	return event[:at], true
}

func notInName(r rune) bool {
	return r > unicode.MaxASCII || r != '-' && !unicode.IsLower(r) && !unicode.IsDigit(r)
}

func digits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// signalNames are the signals that there are (contract 3.2), beside those that operators have named: Stages.
func signalNames() []string {
	return append(firstSignals(),
		"pds-change-of-gp-2", "pds-death-notification-2", "pds-record-change-2", "nhs-number-change-2", "patientflags-change-1", "data-quality-change-1",
		"imms-vaccination-record-change-1", "gpreg-change-gp-req-1", "nhshco-hc-complete-1",
		"vrs-proxy-role-created-1", "vrs-proxy-role-changed-1", "vrs-proxy-role-deleted-1",
		"pathology-laboratory-reporting-test-result-stored-1", "pdm-resource-change-1", "mns-test-signal-1", "mns-test-signal-2")
}

// signalTypes are the signals that are made here, by the kind of fact that makes them
// (contract 3.2). What others publish is told under the name that they give it.
func signalTypes(kind string) []string {
	switch kind {
	case "pds-change-of-gp", "pds-death-notification", "pds-record-change", "nhs-number-change":
		return []string{kind + "-2"}
	case "patientflags-change", "data-quality-change":
		return []string{kind + "-1"}
	case "mns-test-signal":
		return []string{"mns-test-signal-1", "mns-test-signal-2"}
	}
	return nil
}
