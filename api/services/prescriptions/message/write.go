package message

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"time"

	"vertebra/api/fhir"
)

// ContentType is what the service answers in.
const ContentType = "application/fhir+json; fhirVersion=4.0"

// object makes a JSON object; members without a value are left out.
func object(members ...fhir.Property) *fhir.Value {
	v := &fhir.Value{Kind: fhir.KindObject, Properties: make([]fhir.Property, 0, len(members))}
	for _, m := range members {
		if m.Value != nil {
			v.Properties = append(v.Properties, m)
		}
	}
	return v
}

// list is a member with what there is of items; left out when there is nothing.
func list(name string, items ...*fhir.Value) fhir.Property {
	there := fhir.NewArray()
	for _, item := range items {
		if item != nil {
			there.Items = append(there.Items, item)
		}
	}
	if len(there.Items) == 0 {
		return fhir.Property{}
	}
	return field(name, there)
}

func field(name string, v *fhir.Value) fhir.Property { return fhir.Property{Name: name, Value: v} }

// str is a member that is left out when s is empty.
func str(name, s string) fhir.Property {
	if s == "" {
		return fhir.Property{}
	}
	return field(name, fhir.NewString(s))
}

func count(name string, n int) fhir.Property {
	return field(name, &fhir.Value{Kind: fhir.KindNumber, Text: strconv.Itoa(n)})
}

func truth(name string, is bool) fhir.Property {
	return field(name, &fhir.Value{Kind: fhir.KindBool, Text: strconv.FormatBool(is)})
}

// when is an instant; left out when t is zero.
func when(name string, t time.Time) fhir.Property {
	if t.IsZero() {
		return fhir.Property{}
	}
	return str(name, string(fhir.AppendTimestamp(nil, t)))
}

func day(name string, t time.Time) fhir.Property {
	if t.IsZero() {
		return fhir.Property{}
	}
	return str(name, t.UTC().Format(time.DateOnly))
}

// identified is an Identifier; nil when value is empty.
func identified(system, value string) *fhir.Value {
	if value == "" {
		return nil
	}
	return object(str("system", system), str("value", value))
}

// identifiedBy is a reference by identifier; nil when value is empty.
func identifiedBy(system, value, display string) *fhir.Value {
	if value == "" {
		return nil
	}
	return object(field("identifier", identified(system, value)), str("display", display))
}

func coding(system, code, display string) *fhir.Value {
	return object(str("system", system), str("code", code), str("display", display))
}

func concept(system, code, display string) *fhir.Value {
	return object(list("coding", coding(system, code, display)))
}

func extend(url string, members ...fhir.Property) *fhir.Value {
	return object(append([]fhir.Property{str("url", url)}, members...)...)
}

func reference(uuid string) *fhir.Value { return object(str("reference", "urn:uuid:"+uuid)) }

// repeatInformation is how many repeats there are and which this is.
func repeatInformation(allowed, issued int) *fhir.Value {
	return extend(extRepeat, list("extension",
		extend("numberOfRepeatsAllowed", count("valueInteger", allowed)),
		extend("numberOfRepeatsIssued", count("valueInteger", issued))))
}

// nameUUID makes a UUID out of what it is of: the same again for the same.
func nameUUID(of ...string) string {
	named := make([]byte, 0, 256)
	for _, s := range of {
		named = append(append(strconv.AppendInt(named, int64(len(s)), 10), ':'), s...)
	}
	sum := sha256.Sum256(named)
	b := sum[:16]
	b[6], b[8] = b[6]&0x0f|0x50, b[8]&0x3f|0x80
	x := hex.EncodeToString(b)
	return x[:8] + "-" + x[8:12] + "-" + x[12:16] + "-" + x[16:20] + "-" + x[20:]
}

// NameUUID makes a UUID, in lower case, out of what it is of: the same again for the
// same. It is how the id of an answer is the same when a request comes again.
func NameUUID(of ...string) string { return nameUUID(of...) }

func entry(uuid string, resource *fhir.Value) *fhir.Value {
	return object(str("fullUrl", "urn:uuid:"+uuid), field("resource", resource))
}

// searchset is a Bundle of entries of which total count as found.
func searchset(id string, now time.Time, total int, entries []*fhir.Value) *fhir.Value {
	b := object(str("resourceType", "Bundle"), str("id", id),
		field("meta", object(when("lastUpdated", now))),
		field("identifier", identified(uuidSystem, id)),
		str("type", "searchset"), count("total", total))
	if len(entries) > 0 {
		b.Set("entry", fhir.NewArray(entries...))
	}
	return b
}

// Done is the OperationOutcome of what was done.
func Done(now time.Time) []byte {
	return object(str("resourceType", "OperationOutcome"), field("meta", object(when("lastUpdated", now))),
		list("issue", object(str("severity", "information"), str("code", "informational")))).JSON()
}

// stored reads JSON that the service itself has kept; nil when it is none.
func stored(body []byte) *fhir.Value {
	v, err := fhir.ParseJSON(body)
	if err != nil {
		return nil
	}
	return v
}
