package client

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"time"

	"github.com/tidwall/gjson"
)

const (
	routingExtension = "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-RoutingDemographics-1"
	changeExtension  = "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-MessageEventType-1"
)

var errNotAnEvent = errors.New("client: the message is neither a signal nor an event message")

// Event is a view of a signal or an event message.
type Event struct {
	// ID is the ID of the signal, of the Bundle in which a signal arrived, or of a message's MessageHeader.
	ID string
	// Type is the name of the event, such as pds-change-of-gp-2.
	Type string
	// Subject is the NHS number by which the event was routed. For a birth notification it is the mother's. A published
	// signal may have another kind of subject, or none.
	Subject string
	// Time is zero if the event has no time with a zone.
	Time time.Time
	// DataRef is the URL at which the data of a signal can be read. A message contains its data.
	DataRef string
	// Change is new, update or delete for a message, and empty for a signal. With delete, the publisher withdraws an
	// earlier message.
	Change string
	// Raw is the data that was parsed, which is JSON or XML.
	Raw []byte
}

// ParseEvent returns a view of an event from a mailbox. It accepts a signal as a CloudEvent, in version 1 or in a FHIR
// Bundle, and an event message in JSON or XML.
func ParseEvent(data []byte) (Event, error) {
	var e Event
	switch v := gjson.ParseBytes(data); {
	case bytes.HasPrefix(bytes.TrimSpace(data), []byte("<")):
		e = xmlMessageEvent(data)
	case !json.Valid(data):
	case isResource(v.Get("entry.0.resource"), "MessageHeader"):
		e = messageEvent(v.Get("entry.0.resource"))
	case isResource(v.Get("entry.0.resource"), "Parameters"):
		e = bundledSignalEvent(v)
	case !v.Get("resourceType").Exists() && v.Get("source").Exists():
		e = signalEvent(v)
	}
	if e.Type == "" {
		return Event{}, errNotAnEvent
	}
	e.Raw = data
	return e, nil
}

func signalEvent(v gjson.Result) Event {
	e := Event{ID: v.Get("id").Str, Type: v.Get("type").Str, Time: parseInstant(v.Get("time").Str)}
	if v.Get("specversion").Exists() {
		e.Subject, e.DataRef = v.Get("subject").Str, v.Get("dataref").Str
	} else {
		e.Subject, e.DataRef = v.Get("subject.nhsNumber").Str, v.Get("data.fullUrl").Str
	}
	return e
}

func bundledSignalEvent(bundle gjson.Result) Event {
	part := func(parameter, name string) gjson.Result {
		parts := findItem(bundle.Get("entry.0.resource.parameter"), "name", parameter).Get("part")
		return findItem(parts, "name", name)
	}
	return Event{
		ID:      bundle.Get("id").Str,
		Type:    part("additional-context", "event-type").Get("valueString").Str,
		Subject: part("additional-context", "subject").Get("valueReference.identifier.value").Str,
		Time:    parseInstant(part("notification-event", "timestamp").Get("valueInstant").Str),
		DataRef: part("notification-event", "focus").Get("valueReference.reference").Str,
	}
}

func messageEvent(header gjson.Result) Event {
	routing := findItem(header.Get("extension"), "url", routingExtension)
	return Event{
		ID:      header.Get("id").Str,
		Type:    header.Get("event.code").Str,
		Subject: findItem(routing.Get("extension"), "url", "nhsNumber").Get("valueIdentifier.value").Str,
		Time:    parseInstant(header.Get("timestamp").Str),
		Change:  codingOf(findItem(header.Get("extension"), "url", changeExtension).Get("valueCodeableConcept")).Code,
	}
}

// xmlValue is a primitive of FHIR in XML.
type xmlValue struct {
	Value string `xml:"value,attr"`
}

// xmlExtension holds the fields of a MessageHeader's extensions that an Event needs.
type xmlExtension struct {
	URL        string         `xml:"url,attr"`
	Extensions []xmlExtension `xml:"extension"`
	Identifier xmlValue       `xml:"valueIdentifier>value"`
	Code       xmlValue       `xml:"valueCodeableConcept>coding>code"`
}

// xmlMessageEvent returns the event of a message Bundle in XML, or the zero Event.
func xmlMessageEvent(data []byte) Event {
	var bundle struct {
		XMLName xml.Name `xml:"Bundle"`
		Headers []struct {
			ID         xmlValue       `xml:"id"`
			Extensions []xmlExtension `xml:"extension"`
			Event      xmlValue       `xml:"event>code"`
			Timestamp  xmlValue       `xml:"timestamp"`
		} `xml:"entry>resource>MessageHeader"`
	}
	if xml.Unmarshal(data, &bundle) != nil || len(bundle.Headers) == 0 {
		return Event{}
	}
	header := bundle.Headers[0]
	routing := findXMLExtension(header.Extensions, routingExtension)
	return Event{
		ID:      header.ID.Value,
		Type:    header.Event.Value,
		Subject: findXMLExtension(routing.Extensions, "nhsNumber").Identifier.Value,
		Time:    parseInstant(header.Timestamp.Value),
		Change:  findXMLExtension(header.Extensions, changeExtension).Code.Value,
	}
}

func findXMLExtension(extensions []xmlExtension, url string) xmlExtension {
	for _, e := range extensions {
		if e.URL == url {
			return e
		}
	}
	return xmlExtension{}
}

// parseInstant parses a time with a zone, and returns the zero time for anything else.
func parseInstant(text string) time.Time {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}
	}
	return t
}
