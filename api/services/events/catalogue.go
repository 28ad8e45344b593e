package events

import (
	"slices"
	"strings"
	"unicode"
)

// Lifecycle is the support stage of an event type.
type Lifecycle string

// The stages. The default is Active.
const (
	Active Lifecycle = ""
	// Deprecated means that new subscriptions get a warning.
	Deprecated Lifecycle = "deprecated"
	// NoLongerSupported means that new subscriptions are rejected, but existing ones continue.
	NoLongerSupported Lifecycle = "no-longer-supported"
	// Withdrawn means that the event is no longer delivered.
	Withdrawn Lifecycle = "withdrawn"
)

// Known reports whether l is a valid stage.
func (l Lifecycle) Known() bool {
	return slices.Contains([]Lifecycle{Active, Deprecated, NoLongerSupported, Withdrawn}, l)
}

// MessageType describes a family of messages. All versions, such as pds-birth-notification-1 and -2, render alike.
type MessageType struct {
	Family, Display string
	// Workflow is the mailbox workflow, without the version.
	Workflow string
	// Own marks an event that the demographics service generates. Clients may not publish it.
	Own bool
	// Resources lists the resource types that may follow the header.
	Resources []string
}

// messageTypes returns the catalogue of messages.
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

// IsMessageWorkflow reports whether event messages are delivered under a workflow.
func IsMessageWorkflow(workflow string) bool {
	family, _, _ := strings.Cut(workflow, "_")
	return slices.ContainsFunc(messageTypes(), func(t MessageType) bool { return t.Workflow == family })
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

// isMessage reports whether an event is in the catalogue of messages.
func isMessage(event string) bool {
	_, ok := messageType(event)
	return ok
}

// maxEventBytes bounds the name of an event type.
const maxEventBytes = 100

// familyOf returns an event's name without its version, and reports whether the name is valid.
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

// signalNames returns the built-in signal types. Operators can add others; see Stages.
func signalNames() []string {
	return append(v1Signals(),
		"pds-change-of-gp-2", "pds-death-notification-2", "pds-record-change-2", "nhs-number-change-2", "patientflags-change-1", "data-quality-change-1",
		"imms-vaccination-record-change-1", "gpreg-change-gp-req-1", "nhshco-hc-complete-1",
		"vrs-proxy-role-created-1", "vrs-proxy-role-changed-1", "vrs-proxy-role-deleted-1",
		"pathology-laboratory-reporting-test-result-stored-1", "pdm-resource-change-1", PointerSignal,
		"mns-test-signal-1", "mns-test-signal-2")
}

// signalTypes returns the signals that a kind of fact generates.
func signalTypes(kind string) []string {
	switch kind {
	case "pds-change-of-gp", "pds-death-notification", "pds-record-change", "nhs-number-change":
		return []string{kind + "-2"}
	case "patientflags-change", "data-quality-change", "nrl-pointer-change":
		return []string{kind + "-1"}
	case "mns-test-signal":
		return []string{"mns-test-signal-1", "mns-test-signal-2"}
	}
	return nil
}
