package message

import (
	"crypto/sha256"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/services/prescriptions"
)

// ContentType is the content type of the service's responses.
const ContentType = "application/fhir+json; fhirVersion=4.0"

// The following functions return nil for an empty value, so that fhir.Object omits the field.

func list(items ...*fhir.Value) *fhir.Value {
	present := slices.DeleteFunc(append([]*fhir.Value(nil), items...), func(v *fhir.Value) bool { return v == nil })
	if len(present) == 0 {
		return nil
	}
	return &fhir.Value{Kind: fhir.KindArray, Items: present}
}

func nonEmpty(s string) *fhir.Value {
	if s == "" {
		return nil
	}
	return fhir.NewString(s)
}

func instant(t time.Time) *fhir.Value {
	if t.IsZero() {
		return nil
	}
	return fhir.NewString(string(fhir.AppendTimestamp(make([]byte, 0, 32), t)))
}

// dateTime is like instant, for the time of an order or a supply. Its date is the British one, because readers often
// show no more than that.
func dateTime(t time.Time) *fhir.Value {
	if t.IsZero() {
		return nil
	}
	return fhir.NewString(prescriptions.OnBritishDay(t).Format("2006-01-02T15:04:05-07:00"))
}

func date(t time.Time) *fhir.Value {
	if t.IsZero() {
		return nil
	}
	return fhir.NewString(calendar.DayOf(t).String())
}

// identified returns an Identifier, or nil if value is empty.
func identified(system, value string) *fhir.Value {
	if value == "" {
		return nil
	}
	return fhir.Object("system", nonEmpty(system), "value", nonEmpty(value))
}

// identifiedBy returns a reference by identifier, or nil if value is empty.
func identifiedBy(system, value, display string) *fhir.Value {
	if value == "" {
		return nil
	}
	return fhir.Object("identifier", identified(system, value), "display", nonEmpty(display))
}

// coding returns a Coding without its empty fields. Responses have many, so it uses a single allocation.
func coding(system, code, display string) *fhir.Value {
	var c struct {
		object fhir.Value
		fields [3]fhir.Property
		values [3]fhir.Value
	}
	c.object = fhir.Value{Kind: fhir.KindObject, Properties: c.fields[:0]}
	for i, f := range [...]struct{ name, text string }{{"system", system}, {"code", code}, {"display", display}} {
		if f.text != "" {
			c.values[i] = fhir.Value{Kind: fhir.KindString, Text: f.text}
			c.object.Properties = append(c.object.Properties, fhir.Property{Name: f.name, Value: &c.values[i]})
		}
	}
	return &c.object
}

func concept(system, code, display string) *fhir.Value {
	return fhir.Object("coding", list(coding(system, code, display)))
}

// extend returns an extension with one field, whose name and value are as for fhir.Object.
func extend(url string, name, value any) *fhir.Value {
	return fhir.Object("url", nonEmpty(url), name, value)
}

func reference(uuid string) *fhir.Value { return fhir.Object("reference", nonEmpty("urn:uuid:"+uuid)) }

// repeatInformation returns an Extension-EPS-RepeatInformation.
func repeatInformation(allowed, issued int) *fhir.Value {
	return extend(extRepeat, "extension", list(
		extend("numberOfRepeatsAllowed", "valueInteger", allowed),
		extend("numberOfRepeatsIssued", "valueInteger", issued)))
}

// NameUUID derives a lower-case UUID from its arguments, so that a retry gets a response with the same IDs.
func NameUUID(of ...string) string {
	named := make([]byte, 0, 256)
	for _, s := range of {
		named = append(append(strconv.AppendInt(named, int64(len(s)), 10), ':'), s...)
	}
	sum := sha256.Sum256(named)
	b := sum[:16]
	b[6], b[8] = b[6]&0x0f|0x50, b[8]&0x3f|0x80
	return uuid.UUID(b).String()
}

func entry(id string, resource *fhir.Value) *fhir.Value {
	return fhir.Object("fullUrl", nonEmpty("urn:uuid:"+id), "resource", resource)
}

func matched(id string, resource *fhir.Value) fhir.Entry {
	return fhir.Entry{FullURL: "urn:uuid:" + id, Mode: "match", Value: resource}
}

func included(id string, resource *fhir.Value) fhir.Entry {
	return fhir.Entry{FullURL: "urn:uuid:" + id, Mode: "include", Value: resource}
}

func searchset(id string, now time.Time, total int, entries []fhir.Entry) []byte {
	return fhir.Bundle{ID: id, Meta: fhir.Object("lastUpdated", instant(now)), Identifier: identified(uuidSystem, id),
		Total: total, Entries: entries, SearchFirst: true}.JSON()
}

// OutcomeMeta returns the meta element that the national profile requires of every OperationOutcome.
func OutcomeMeta(now time.Time) *fhir.Value { return fhir.Object("lastUpdated", instant(now)) }

// SuccessOutcome returns the OperationOutcome for a successful request.
func SuccessOutcome(now time.Time) []byte {
	return fhir.Object("resourceType", "OperationOutcome", "meta", OutcomeMeta(now),
		"issue", list(fhir.Object("severity", "information", "code", "informational"))).JSON()
}

// parseStored parses stored JSON, and returns nil if it is absent or invalid.
func parseStored(body []byte) *fhir.Value {
	v, err := fhir.ParseJSON(body)
	if err != nil {
		return nil
	}
	return v
}
