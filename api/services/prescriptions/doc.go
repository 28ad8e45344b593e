// Package prescriptions implements the life cycle of an electronic prescription: order, release, dispensing, claim and
// deletion. docs/services/prescriptions.md describes the API.
//
// A prescription is one record in its patient's shard, and includes its change log. It has one or more issues, each of
// which is dispensed separately. The transition table in machine.go defines every change to an issue, and [audit]
// checks a log against it.
//
// Each rule is a pure transaction function that takes a validated message and returns a [Result] or a [Refusal].
// [Service] finds the patient through the alias of the prescription ID, and runs the rule in that patient's shard.
// [Due] handles timers. Package message converts to and from FHIR, and package operations serves requests.
//
// A [Prescription] is not safe for concurrent use. Errors contain no personal data.
package prescriptions
