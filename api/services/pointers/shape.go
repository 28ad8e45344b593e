package pointers

import (
	"strconv"

	"vertebra/api/fhir"
)

// field describes one field of a FHIR element.
type field struct {
	name string
	// kind is a key of elements, or a primitive type.
	kind string
	// A required list must have at least one item.
	list, required bool
}

// elements describes the structure of a DocumentReference. Other fields are dropped when a pointer is stored.
var elements = map[string][]field{
	"DocumentReference": {
		{"resourceType", "resourceType", false, true}, {"status", "code", false, true}, {"content", "Content", true, true},
		{"id", "pointerId", false, false}, {"meta", "Meta", false, false}, {"implicitRules", "uri", false, false},
		{"language", "code", false, false}, {"text", "Narrative", false, false}, {"contained", "any", true, false},
		{"extension", "Extension", true, false}, {"masterIdentifier", "Identifier", false, false},
		{"identifier", "Identifier", true, false}, {"docStatus", "code", false, false}, {"type", "CodeableConcept", false, false},
		{"category", "CodeableConcept", true, false}, {"subject", "Reference", false, false}, {"date", "instant", false, false},
		{"author", "Reference", true, false}, {"authenticator", "Reference", false, false}, {"custodian", "Reference", false, false},
		{"relatesTo", "RelatesTo", true, false}, {"description", "string", false, false},
		{"securityLabel", "CodeableConcept", true, false}, {"context", "Context", false, false},
	},
	"Content": {{"id", "string", false, false}, {"extension", "Extension", true, false},
		{"attachment", "Attachment", false, true}, {"format", "Coding", false, false}},
	"Attachment": {{"id", "string", false, false}, {"extension", "Extension", true, false}, {"contentType", "code", false, false},
		{"language", "code", false, false}, {"data", "base64Binary", false, false}, {"url", "url", false, false},
		{"size", "unsignedInt", false, false}, {"hash", "base64Binary", false, false}, {"title", "string", false, false},
		{"creation", "dateTime", false, false}},
	"RelatesTo": {{"id", "string", false, false}, {"extension", "Extension", true, false},
		{"code", "code", false, true}, {"target", "Reference", false, true}},
	"Context": {{"id", "string", false, false}, {"extension", "Extension", true, false}, {"encounter", "Reference", true, false},
		{"event", "CodeableConcept", true, false}, {"period", "Period", false, false}, {"facilityType", "CodeableConcept", false, false},
		{"practiceSetting", "CodeableConcept", false, false}, {"sourcePatientInfo", "Reference", false, false},
		{"related", "Reference", true, false}},
	"Reference": {{"id", "string", false, false}, {"extension", "Extension", true, false}, {"reference", "string", false, false},
		{"type", "uri", false, false}, {"identifier", "Identifier", false, false}, {"display", "string", false, false}},
	"Identifier": {{"id", "string", false, false}, {"extension", "Extension", true, false}, {"use", "code", false, false},
		{"type", "CodeableConcept", false, false}, {"system", "uri", false, false}, {"value", "string", false, false},
		{"period", "Period", false, false}, {"assigner", "Reference", false, false}},
	"CodeableConcept": {{"id", "string", false, false}, {"extension", "Extension", true, false},
		{"coding", "Coding", true, false}, {"text", "string", false, false}},
	"Coding": {{"id", "string", false, false}, {"extension", "Extension", true, false}, {"system", "uri", false, false},
		{"version", "string", false, false}, {"code", "code", false, false}, {"display", "string", false, false},
		{"userSelected", "boolean", false, false}},
	"Period": {{"id", "string", false, false}, {"extension", "Extension", true, false},
		{"start", "dateTime", false, false}, {"end", "dateTime", false, false}},
	"Meta": {{"id", "string", false, false}, {"extension", "Extension", true, false}, {"versionId", "id", false, false},
		{"lastUpdated", "instant", false, false}, {"source", "uri", false, false}, {"profile", "uri", true, false},
		{"security", "Coding", true, false}, {"tag", "Coding", true, false}},
	"Narrative": {{"id", "string", false, false}, {"extension", "Extension", true, false},
		{"status", "code", false, true}, {"div", "string", false, true}},
	"Extension": {{"id", "string", false, false}, {"extension", "Extension", true, false}, {"url", "uri", false, false},
		{"valueCodeableConcept", "CodeableConcept", false, false}, {"valueCoding", "Coding", false, false},
		{"valueString", "string", false, false}, {"valueCode", "code", false, false}, {"valueUri", "uri", false, false},
		{"valueUrl", "url", false, false}, {"valueBoolean", "boolean", false, false}, {"valueInteger", "integer", false, false},
		{"valueDateTime", "dateTime", false, false}, {"valueInstant", "instant", false, false}, {"valuePeriod", "Period", false, false},
		{"valueIdentifier", "Identifier", false, false}, {"valueReference", "Reference", false, false}},
}

// maxFaults limits the issues in one response.
const maxFaults = 50

// fault is a structural error in a body.
type fault struct {
	// rank determines the order in which faults are reported.
	rank           int
	member, reason string
}

// Missing fields are reported first, then wrong types, then pattern mismatches.
const (
	rankMissing = 0
	rankType    = 100
	rankPattern = 200
)

// structureChecker validates a body against elements, and copies the known fields.
type structureChecker struct {
	// member is the current top-level field, which issues name. place is its index in elements.
	member string
	place  int
	faults []fault
}

// parseError returns the error for a body or field that cannot be parsed.
func parseError(member, reason string) *RequestError {
	return reject(400, "invalid", CodeNotWellFormed, "Request body could not be parsed ("+member+": "+reason+")", member)
}

func (s *structureChecker) fail(rank int, reason string) {
	if len(s.faults) < maxFaults {
		s.faults = append(s.faults, fault{rank + s.place, s.member, reason})
	}
}

// element returns the known fields of an object, in their original order.
func (s *structureChecker) element(v *fhir.Value, kind string, top bool) *fhir.Value {
	kept := fhir.NewObject()
	for place, f := range elements[kind] {
		if top {
			s.member, s.place = f.name, place
		}
		switch have := v.Get(f.name); {
		case have != nil && (f.required || have.Kind != fhir.KindNull):
			// A null is a type error in a required field, and otherwise counts as absent.
			if child := s.value(have, f); child != nil {
				kept.Set(f.name, child)
			}
		case f.required:
			s.fail(rankMissing, "Field required")
		}
	}
	sent := fhir.NewObject()
	for _, p := range v.Properties {
		if child := kept.Get(p.Name); child != nil {
			sent.Set(p.Name, child)
		}
	}
	return sent
}

// value validates a field and returns its known parts, or nil if it has the wrong structure.
func (s *structureChecker) value(v *fhir.Value, f field) *fhir.Value {
	if !f.list {
		return s.item(v, f.kind)
	}
	if v.Kind != fhir.KindArray {
		s.fail(rankType, "Input should be a valid array")
		return nil
	}
	if f.required && len(v.Items) == 0 {
		s.fail(rankMissing, "List should have at least 1 item after validation, not 0")
		return nil
	}
	kept := fhir.NewArray()
	for _, item := range v.Items {
		if child := s.item(item, f.kind); child != nil {
			kept.Items = append(kept.Items, child)
		}
	}
	return kept
}

// item is like value, for a single item.
func (s *structureChecker) item(v *fhir.Value, kind string) *fhir.Value {
	if kind == "any" {
		if v.Kind != fhir.KindObject {
			s.fail(rankType, "Input should be an object")
		}
		return v
	}
	if elements[kind] == nil {
		s.primitive(v, kind)
		return v
	}
	if v.Kind != fhir.KindObject {
		s.fail(rankType, "Input should be an object")
		return nil
	}
	return s.element(v, kind, false)
}

func (s *structureChecker) primitive(v *fhir.Value, kind string) {
	switch kind {
	case "boolean":
		if v.Kind != fhir.KindBool {
			s.fail(rankType, "Input should be a valid boolean")
		}
	case "integer", "unsignedInt":
		n, err := strconv.ParseInt(v.Text, 10, 32)
		switch {
		case v.Kind != fhir.KindNumber || err != nil:
			s.fail(rankType, "Input should be a valid integer")
		case kind == "unsignedInt" && n < 0:
			s.fail(rankType, "Input should be greater than or equal to 0")
		}
	default:
		if v.Kind != fhir.KindString {
			rank := rankType
			if s.member == "status" || s.member == "resourceType" { // reported with the missing fields
				rank = rankMissing
			}
			s.fail(rank, "Input should be a valid string")
			return
		}
		if kind == "resourceType" {
			if v.Text != "DocumentReference" {
				s.fail(rankMissing, "Input should be 'DocumentReference'")
			}
		} else if pattern, ok := primitivePattern(v.Text, kind); !ok {
			s.fail(rankPattern, mismatch(pattern))
		}
	}
}

func mismatch(pattern string) string { return "String should match pattern '" + pattern + "'" }
