package referrals

import (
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

// bookingPatient makes the patient a party to a booking that they made.
func bookingPatient(resource *fhir.Value) people.Parties {
	return people.Parties{Patient: resource.Get("extension").At(0).Get("url").Str() == bookedByURL}
}
