package events

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
)

// changedPrefix starts the boolean attributes that say which parts of a record have changed.
const changedPrefix = "changed_"

// unchanged has a function for each of those attributes, which reports whether two versions agree in its part.
var unchanged = map[string]func(a, b person) bool{
	"changed_name":      func(a, b person) bool { return sameValue(a.fields.Name, b.fields.Name) },
	"changed_address":   func(a, b person) bool { return sameValue(a.fields.Address, b.fields.Address) },
	"changed_birthdate": func(a, b person) bool { return sameValue(a.fields.BirthDate, b.fields.BirthDate) },
	"changed_gender":    func(a, b person) bool { return sameValue(a.fields.Gender, b.fields.Gender) },
	"changed_telecom":   func(a, b person) bool { return sameValue(a.fields.Telecom, b.fields.Telecom) },
	"changed_gp":        func(a, b person) bool { return a.practice() == b.practice() },
	"changed_security":  func(a, b person) bool { return a.standing.Security == b.standing.Security },
}

// signalAttributes lists the attributes in the filtering of each signal that Vertebra sends. It lacks the types that
// only clients publish, whose attributes are not known.
var signalAttributes = map[string][]string{
	"pds-change-of-gp-2": {"gpcode"}, "pds-death-notification-2": {"gpcode"}, "nhs-number-change-2": {"gpcode"},
	"patientflags-change-1": {"gpcode"}, "data-quality-change-1": {"gpcode"},
	"pds-record-change-2": {
		"gpcode", "registeredgpodscode", "nhsnumber", "changed_name", "changed_address", "changed_birthdate",
		"changed_gender", "changed_gp", "changed_telecom", "changed_security",
	},
	"imms-vaccination-record-change-1": {
		"generalpractitioner", "sourceorganisation", "sourceapplication", "subjectage", "immunisationtype", "action",
	},
	PointerSignal:              {"action", "pointertype", "custodian"},
	"gpreg-change-gp-req-1":    {"generalpractitioner"},
	"vrs-proxy-role-created-1": {"patient_ods_code", "proxy_ods_code"},
	"vrs-proxy-role-changed-1": {"patient_ods_code", "proxy_ods_code"},
	"mns-test-signal-1":        {},
	"mns-test-signal-2":        {},

	"pathology-laboratory-reporting-test-result-stored-1": {"requestingOrganisationODS"},
}

// envelopeAttributes lists the fields of a signal that a filter can also match.
var envelopeAttributes = []string{"id", "source", "subject", "type", listAttribute}

// attribute returns an attribute of a signal about a change to a Patient. It computes each at most once, because
// thousands of filters may ask for it.
func (o *eventContext) attribute(name string) (value string, ok bool) {
	if value, ok = o.attributes[name]; ok {
		return value, true
	}
	switch same := unchanged[name]; {
	case name != "gpcode" && o.fact.Kind != fact.RecordChange:
		return "", false
	case name == "gpcode", name == "registeredgpodscode":
		value = o.people.after.practice()
	case name == "nhsnumber":
		value = string(o.fact.Subject)
	case same != nil:
		// If the earlier version has been pruned, every part counts as changed, so that no subscriber misses the signal.
		before := o.replaced()
		value = strconv.FormatBool(!before.known() || !same(before, o.people.after))
	default:
		return "", false
	}
	o.attributes[name] = value
	return value, true
}

// sameValue reports whether two JSON values are the same, in any order of their properties.
func sameValue(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, _ := fhir.ParseJSON(a) // nil if the field is absent
	y, _ := fhir.ParseJSON(b)
	return fhir.Equal(x, y)
}

// foldBoolean returns a boolean in lower case, and any other value unchanged.
func foldBoolean(value string) string {
	if strings.EqualFold(value, "true") || strings.EqualFold(value, "false") {
		return strings.ToLower(value)
	}
	return value
}

// unmatchable returns the attributes whose terms no signal from Vertebra can meet: it does not have the attribute, or
// never has that value, or an earlier term requires another value.
func (f Filter) unmatchable() (attributes []string) {
	has, known := signalAttributes[f.Type]
	known = known || slices.Contains(v1Signals(), f.Type) // these have no filtering
	required := map[string]string{"type": f.Type}
	for _, t := range f.Terms {
		name := strings.TrimPrefix(t.Attribute, "filtering.")
		key := "filtering." + name
		if slices.Contains(envelopeAttributes, t.Attribute) {
			key = name
		}
		earlier, repeated := required[key]
		required[key] = t.Value
		impossible := known && key != name && (!slices.Contains(has, name) || !isPossible(name, t.Value))
		impossible = impossible || t.Attribute == listAttribute && !IsListName(t.Value)
		if (impossible || repeated && earlier != t.Value) && !slices.Contains(attributes, t.Attribute) {
			attributes = append(attributes, t.Attribute)
		}
	}
	return attributes
}

// isPossible reports whether one of Vertebra's own attributes can have a value.
func isPossible(attribute, value string) bool {
	if attribute == "nhsnumber" {
		_, valid := fhir.ParseNumber(value)
		return valid
	}
	return !strings.HasPrefix(attribute, changedPrefix) || value == "true" || value == "false"
}
