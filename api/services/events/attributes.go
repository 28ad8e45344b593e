package events

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/fact"
)

// changedPrefix starts the boolean attributes that say which parts of a record have changed.
const changedPrefix = "changed_"

// changedFields maps those attributes to the fields of a Patient. changed_gp and changed_security are derived.
var changedFields = map[string]string{
	"changed_name": "name", "changed_address": "address", "changed_birthdate": "birthDate", "changed_gender": "gender",
	"changed_telecom": "telecom",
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
	"gpreg-change-gp-req-1":    {"generalpractitioner"},
	"vrs-proxy-role-created-1": {"patient_ods_code", "proxy_ods_code"},
	"vrs-proxy-role-changed-1": {"patient_ods_code", "proxy_ods_code"},
	"mns-test-signal-1":        {},
	"mns-test-signal-2":        {},

	"pathology-laboratory-reporting-test-result-stored-1": {"requestingOrganisationODS"},
}

// envelopeAttributes lists the fields of a signal that a filter can also match.
var envelopeAttributes = []string{"id", "source", "subject", "type"}

// filtering returns the attributes of a signal about a change to a Patient. If the version before the change has been
// pruned, every part counts as changed, so that no subscriber misses the signal.
func (o *eventContext) filtering() map[string]string {
	before, after := o.replaced, o.people.after
	values := map[string]string{"gpcode": after.practice}
	if o.fact.Kind != fact.RecordChange {
		return values
	}
	values["registeredgpodscode"] = after.practice
	values["nhsnumber"] = string(o.fact.Subject)
	values["changed_security"] = strconv.FormatBool(!before.known() || before.standing.Security != after.standing.Security)
	values["changed_gp"] = strconv.FormatBool(!before.known() || before.practice != after.practice)
	for attribute, field := range changedFields {
		values[attribute] = strconv.FormatBool(!before.known() || !sameField(before.body, after.body, field))
	}
	return values
}

// sameField reports whether two resources have the same value in a top-level field, in any order of its properties.
func sameField(a, b []byte, field string) bool {
	first, second := gjson.GetBytes(a, field).Raw, gjson.GetBytes(b, field).Raw
	if first == second {
		return true
	}
	x, _ := fhir.ParseJSON([]byte(first)) // nil if the field is absent
	y, _ := fhir.ParseJSON([]byte(second))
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

// Warn adds a warning to the response to the request if its filter can never match.
func (q SignalRequest) Warn(resp fhir.Response) fhir.Response {
	attributes := q.filter.unmatchable()
	if attributes == nil {
		return resp
	}
	return validate.Warn(resp, `filter-never-matches="`+strings.Join(attributes, " ")+`"`)
}
