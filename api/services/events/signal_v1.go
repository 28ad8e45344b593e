package events

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// Version 1 signals are deprecated, but clients still publish them. They predate CloudEvents, and are delivered
// unchanged.

// v1Signals returns the version 1 signal types.
func v1Signals() []string {
	return []string{"pds-change-of-gp-1", "pds-death-notification-1", "nhs-number-change-1"}
}

// SignalWarning returns a warning if the criteria select a version 1 signal or can never match, or "".
func SignalWarning(criteria string) string {
	filter, _ := ParseFilter(criteria)
	if attributes := filter.unmatchable(); attributes != nil {
		return "no " + filter.Type + " signal from Vertebra can meet the condition on " + strings.Join(attributes, ", ")
	}
	if !slices.Contains(v1Signals(), filter.Type) {
		return ""
	}
	return filter.Type + " is sent only when an application publishes it; for record changes, subscribe to " + strings.TrimSuffix(filter.Type, "1") + "2"
}

const asidSystem = "https://fhir.nhs.uk/Id/nhsSpineASID"

var firstVersion = regexp.MustCompile(`^W/"\d{1,18}"$`)

// ParseV1Signal parses a version 1 signal. The error lists all invalid fields.
func ParseV1Signal(body []byte) (CloudEvent, error) {
	if len(body) > maxSignalBytes {
		return CloudEvent{}, tooLarge("32 KiB")
	}
	v, err := parseJSON(body)
	if err != nil {
		return CloudEvent{}, err
	}
	e := CloudEvent{ID: v.Get("id").Str(), Type: v.Get("type").Str(), Source: v.Get("source").Get("identifier").Get("value").Str(),
		Subject: v.Get("subject").Get("nhsNumber").Str(), VersionID: v.Get("data").Get("versionId").Str(), raw: v, v1: true}
	var f faults
	f.check(isWord(e.ID), "id", "Please provide a valid id")
	f.check(slices.Contains(v1Signals(), e.Type), "type", "Please provide a valid type")
	subject := v.Get("subject")
	_, valid := fhir.ParseNumber(subject.Get("nhsNumber").Str())
	birth, dated := fhir.ParseDate(subject.Get("dob").Str())
	f.check(valid && isWord(subject.Get("familyName").Str()) && dated && birth.Precision <= fhir.ToDay, "subject", "Please provide a valid subject")
	f.check(isV1Source(v.Get("source")) && v.Get("source").Get("name").Str() != "", "source", "Please provide a valid source")
	e.Time, err = time.Parse(time.RFC3339, v.Get("time").Str())
	f.check(err == nil, "time", "Please provide a valid time")
	f.check(v.Get("data") == nil || isV1Data(v.Get("data")), "data", "Please provide valid data")
	return e, f.err()
}

// isV1Source reports whether a source has an ASID and a valid, optional name.
func isV1Source(s *fhir.Value) bool {
	name, of := s.Get("name"), s.Get("identifier")
	return (name == nil || isString(name) && len(name.Text) <= maxTextBytes) && of.Get("system").Str() == asidSystem && isWord(of.Get("value").Str())
}

// isV1Data reports whether the data field is valid.
func isV1Data(d *fhir.Value) bool {
	if d.Kind != fhir.KindObject {
		return false
	}
	codes := map[string][]string{
		"registrationEncounterCode": {"", "1", "2", "3", "4", "6"}, "deathNotificationStatus": {"1", "2", "U"}, "nhsNumberStatus": {"I", "R"},
	}
	for _, p := range d.Properties {
		right := true
		switch p.Name {
		case "versionId":
			right = firstVersion.MatchString(p.Value.Str())
		case "fullUrl":
			right = isReference(p.Value.Str())
		case "provenance":
			right = isV1Source(p.Value)
		default:
			allowed, coded := codes[p.Name]
			right = !coded || isString(p.Value) && slices.Contains(allowed, p.Value.Text)
		}
		if !right {
			return false
		}
	}
	return true
}

// parseStoredSignal decodes a stored signal of either version.
func parseStoredSignal(body []byte) (CloudEvent, error) {
	v, err := fhir.ParseJSON(body)
	if err == nil && v.Get("specversion") == nil {
		return ParseV1Signal(body)
	}
	return ParseCloudEvent(body)
}
