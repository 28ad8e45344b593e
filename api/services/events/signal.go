package events

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// CloudEvent is a signal. It refers to a changed record without containing it.
type CloudEvent struct {
	ID, Source, Type, Subject, DataRef, VersionID string
	Time                                          time.Time
	// Filtering holds the attributes that filters can match.
	Filtering map[string]string
	// If set, attribute replaces Filtering, and computes an attribute when a filter asks for it.
	attribute func(name string) (string, bool)
	// raw is the event as it was published.
	raw *fhir.Value
	// pointerType is the type of the pointer, as system|code, in a PointerSignal.
	pointerType string
	// v1 marks a version 1 signal.
	v1 bool
}

// Bounds of a published signal.
const (
	maxSignalBytes = 32 << 10
	maxFiltering   = 50
	maxTextBytes   = 2048
)

// ParseCloudEvent parses the body of POST /events. The error lists all invalid fields.
func ParseCloudEvent(body []byte) (CloudEvent, error) {
	if len(body) > maxSignalBytes {
		return CloudEvent{}, tooLarge("32 KiB")
	}
	v, err := parseJSON(body)
	if err != nil {
		return CloudEvent{}, err
	}
	e := CloudEvent{
		ID: v.Get("id").Str(), Source: v.Get("source").Str(), Type: v.Get("type").Str(), Subject: v.Get("subject").Str(),
		DataRef: v.Get("dataref").Str(), VersionID: v.Get("versionid").Str(), raw: v,
	}
	var f faults
	f.check(isWord(e.ID), "id", "Please provide a valid id")
	_, notURI := url.Parse(e.Source)
	f.check(isWord(e.Source) && notURI == nil, "source", "Please provide a valid source")
	f.check(v.Get("specversion").Str() == "1.0", "specversion", "Please provide a valid specversion")
	f.check(isWord(e.Type) && len(e.Type) <= maxEventBytes, "type", "Please provide a valid type")
	var untimely error
	e.Time, untimely = time.Parse(time.RFC3339, v.Get("time").Str())
	f.check(untimely == nil, "time", "Please provide a valid time")
	for _, name := range [...]string{"subject", "versionid"} {
		f.check(v.Get(name) == nil || isWord(v.Get(name).Str()), name, "Please provide a valid "+name)
	}
	f.check(v.Get("dataref") == nil || isReference(e.DataRef), "dataref", "Please provide a valid dataref")
	var ok bool
	e.Filtering, ok = filteringOf(v.Get("filtering"))
	f.check(ok, "filtering", "Please provide a valid filtering")
	return e, f.err()
}

// isWord reports whether s is non-empty, short enough and free of control characters.
func isWord(s string) bool {
	return s != "" && len(s) <= maxTextBytes && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}

func isReference(s string) bool {
	u, err := url.Parse(s)
	return err == nil && isWord(s) && u.Scheme != ""
}

// filteringOf parses an object of scalar values.
func filteringOf(v *fhir.Value) (map[string]string, bool) {
	if v == nil {
		return nil, true
	}
	if v.Kind != fhir.KindObject || len(v.Properties) > maxFiltering {
		return nil, false
	}
	values := make(map[string]string, len(v.Properties))
	for _, p := range v.Properties {
		if p.Value.Kind == fhir.KindObject || p.Value.Kind == fhir.KindArray {
			return nil, false
		}
		values[p.Name] = foldBoolean(p.Value.Text)
	}
	return values, true
}

// PublishPermission is the prefix of a publisher's scope. An event type follows, which may end in "*".
const PublishPermission = "events:create:"

// MayPublish checks that a caller may publish an event type.
func MayPublish(caller access.Caller, eventType string) error {
	if eventType == PointerSignal {
		denied := NewSignalError(403, "User is not authorized to handle the requested event type")
		denied.Detail = "only the record locator sends " + PointerSignal
		return denied
	}
	permits := func(scope string) bool {
		permitted, ok := strings.CutPrefix(scope, PublishPermission)
		start, wild := strings.CutSuffix(permitted, "*")
		return ok && (permitted == eventType || wild && strings.HasPrefix(eventType, start))
	}
	if accessPolicy.Rule("PublishSignal").Allows(caller) && slices.ContainsFunc(caller.Scopes, permits) {
		return nil
	}
	denied := NewSignalError(403, "User is not authorized to handle the requested event type")
	denied.Detail = caller.NeedsPermission(PublishPermission + eventType)
	return denied
}

// value returns an attribute for filtering.
func (e CloudEvent) value(attribute string) (string, bool) {
	switch attribute {
	case "id":
		return foldBoolean(e.ID), true
	case "source":
		return foldBoolean(e.Source), true
	case "subject":
		return foldBoolean(e.Subject), e.Subject != ""
	case "type":
		return e.Type, true
	}
	name := strings.TrimPrefix(attribute, "filtering.")
	if e.attribute != nil {
		return e.attribute(name)
	}
	v, ok := e.Filtering[name]
	return v, ok
}

// JSON encodes the signal.
func (e CloudEvent) JSON() []byte { return e.tree().JSON() }

func (e CloudEvent) tree() *fhir.Value {
	if e.raw != nil {
		return e.raw
	}
	v := fhir.Object("specversion", "1.0", "id", e.ID, "source", e.Source, "type", e.Type,
		"time", instant(e.Time))
	for _, optional := range [...]struct{ name, value string }{
		{"dataref", e.DataRef}, {"subject", e.Subject}, {"versionid", e.VersionID},
	} {
		if optional.value != "" {
			v.Set(optional.name, fhir.NewString(optional.value))
		}
	}
	return v
}

// subscriptionsPath precedes the ID in a subscription's URL.
const subscriptionsPath = "/multicast-notification-service/subscriptions/"

// Bundle encodes the signal for one subscription, as a notification in the format of the FHIR Subscriptions R5
// Backport. links is the cluster's base URL.
func (e CloudEvent) Bundle(links, subscription string) []byte {
	id := uuidOf("bundle", e.ID, subscription)
	at := instant(e.Time)
	if e.raw != nil {
		at = e.raw.Get("time").Str() // as its publisher wrote it
	}
	reference := links + subscriptionsPath + subscription
	notified := []*fhir.Value{
		fhir.Object("name", "event-number", "valueString", "1"),
		fhir.Object("name", "timestamp", "valueInstant", at),
	}
	if e.DataRef != "" {
		notified = append(notified, fhir.Object("name", "focus", "valueReference", fhir.Object("reference", e.DataRef)))
	}
	context := []*fhir.Value{
		fhir.Object("name", "event-type", "valueString", e.Type),
		fhir.Object("name", "source", "valueUri", e.Source),
	}
	if e.Subject != "" {
		context = append(context, fhir.Object("name", "subject",
			"valueReference", fhir.Object("identifier", fhir.Object("value", e.Subject))))
	}
	if e.VersionID != "" {
		context = append(context, fhir.Object("name", "version-id", "valueString", e.VersionID))
	}
	status := fhir.Object(
		"resourceType", "Parameters",
		"meta", fhir.Object("profile", fhir.NewArray(fhir.NewString("http://hl7.org/fhir/uv/subscriptions-backport/StructureDefinition/backport-subscription-status-r4"))),
		"id", id,
		"parameter", fhir.NewArray(
			fhir.Object("name", "subscription", "valueReference", fhir.Object("reference", reference)),
			fhir.Object("name", "status", "valueCode", "active"),
			fhir.Object("name", "type", "valueCode", "event-notification"),
			fhir.Object("name", "notification-event", "part", fhir.NewArray(notified...)),
			fhir.Object("name", "additional-context", "part", fhir.NewArray(context...)),
		))
	return fhir.Object(
		"resourceType", "Bundle",
		"id", uuidOf("message", e.ID, subscription),
		"type", "history",
		"timestamp", at,
		"entry", fhir.NewArray(fhir.Object(
			"fullUrl", "urn:uuid:"+id,
			"resource", status,
			"request", fhir.Object("method", "GET", "url", reference),
			"response", fhir.Object("status", "200"),
		))).JSON()
}
