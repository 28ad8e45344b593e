package referrals

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

// contentRules apply to messages, appointments and slots. The service supplies the schedule of a slot, and an update
// that only changes the status of an appointment need not repeat its participants.
var contentRules = validate.Rules{
	Release: schema.R4,
	Resolve: []validate.Field{{Path: "MessageHeader.focus"}},
	Optional: []validate.Field{
		{Path: "Slot.schedule"},
		{Path: "Appointment.participant", When: func(v *fhir.Value) bool { return v.Get("status").Str() != "booked" }},
	},
}

// invalidContent returns the error for a body that violates contentRules.
func invalidContent(faults validate.Faults) *fhir.Issue {
	code := "value"
	if faults[0].Missing {
		code = "required"
	}
	return reject(400, "REC_BAD_REQUEST", code, faults.Error())
}
