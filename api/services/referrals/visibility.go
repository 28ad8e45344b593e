package referrals

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
)

// careRule holds the common part of the visibility rules of referrals and bookings.
//
// An application reads those in which its organisation takes part. A healthcare worker reads those that a pointer leads
// to: a read by id shows that it did, since ids cannot be guessed, and the record search looks for the pointer.
var careRule = visibility.Rule{
	Unrestricted: visibility.Read | visibility.RecordSearch | visibility.Export | visibility.PseudonymisedExport |
		visibility.WholeRecord,
	Restricted:     visibility.Read | visibility.RecordSearch | visibility.Export | visibility.WholeRecord,
	VeryRestricted: visibility.Read | visibility.RecordSearch | visibility.WholeRecord,
	NeedsPointer:   true,
	Parties:        bookingPatient,

	RedactForThirdParties: redactChoice,
}

// Visibility returns the visibility rules of referrals and bookings.
func Visibility() []visibility.Rule {
	referrals, bookings := careRule, careRule
	referrals.Type, referrals.Subject = referral, "subject"
	referrals.Pseudonymised = visibility.Projection{Mandatory: []string{"_status", "_intent"}, Elements: visibility.Elements{
		"status": visibility.OneOf("draft", "active", "on-hold", "revoked", "completed", "entered-in-error", "unknown"),
		"intent": visibility.OneOf("proposal", "plan", "directive", "order", "original-order", "reflex-order", "filler-order",
			"instance-order", "option"),
		"priority":           visibility.OneOf("routine", "urgent", "asap", "stat"),
		"category":           visibility.Concept,
		"code":               visibility.Concept,
		"reasonCode":         visibility.Concept,
		"authoredOn":         visibility.DateTime,
		"occurrenceDateTime": visibility.DateTime,
		"occurrencePeriod":   visibility.Period,
		"requester":          visibility.Organisation,
		"performer":          visibility.Organisation,
	}}
	bookings.Type, bookings.Subject = appointment, "participant"
	bookings.Pseudonymised = visibility.Projection{Mandatory: []string{"_status"}, Elements: visibility.Elements{
		"status": visibility.OneOf("proposed", "pending", "booked", "arrived", "fulfilled", "cancelled", "noshow",
			"entered-in-error", "checked-in", "waitlist"),
		"serviceCategory": visibility.Concept,
		"serviceType":     visibility.Concept,
		"specialty":       visibility.Concept,
		"start":           visibility.DateTime,
		"end":             visibility.DateTime,
		"created":         visibility.DateTime,
	}}
	return []visibility.Rule{referrals, bookings}
}

// redactChoice removes the service, the slot and the referrer from an e-referral or its booking, because a patient
// chooses near home. It lists what stays, since a provider can add any element to a booking. The times are masked, as
// they would identify the slot in a service's diary.
func redactChoice(resource *fhir.Value) {
	marks := resource.Get("extension").List()
	i := slices.IndexFunc(marks, isEReferralMark)
	if i < 0 {
		return
	}
	resource.Properties = slices.DeleteFunc(resource.Properties, func(p fhir.Property) bool {
		return !among("resourceType id meta extension identifier basedOn status intent priority code subject authoredOn "+
			"participant", p.Name)
	})
	meta := resource.Get("meta")
	resource.Set("meta", fhir.Object("versionId", meta.Get("versionId"), "lastUpdated", meta.Get("lastUpdated")))
	resource.Set("extension", fhir.Array(marks[i]))
	if resource.Get("resourceType").Str() != appointment {
		return
	}
	actor := people.Masked()
	for _, reference := range patientReferences(resource) {
		if isPatientReference(reference) {
			actor = fhir.Object("reference", reference.Get("reference"))
		}
	}
	resource.Delete("identifier")
	resource.Set("participant", fhir.Array(fhir.Object("actor", actor, "status", "accepted")))
	resource.Set("_start", people.Masked())
	resource.Set("_end", people.Masked())
}

// bookingPatient makes the patient a party to a booking that they made.
func bookingPatient(resource *fhir.Value) people.Parties {
	return people.Parties{Patient: resource.Get("extension").At(0).Get("url").Str() == bookedByURL}
}
