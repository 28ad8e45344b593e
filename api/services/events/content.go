package events

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

// contentRules apply to a published message. An empty string is absent, because XML cannot represent it. A message that
// withdraws another need not repeat the resource in its focus.
var contentRules = validate.Rules{
	Release:      schema.STU3,
	EmptyStrings: true,
	Resolve: []validate.Field{
		{Path: "MessageHeader.focus", When: func(header *fhir.Value) bool { return kindOf(header) != withdrawal }},
	},
}

// CheckContent validates every resource in the message. It comes after CheckInteraction, whose error takes precedence.
func (p Publication) CheckContent() error { return checkContent(p.Bundle, nil) }

// checkContent returns the error for a message whose own checks returned own, which takes precedence.
func checkContent(message *fhir.Value, own error) error {
	return contentRules.Check(message).Reject(own, func(faults validate.Faults) *fhir.Issue {
		return errorCodes().Coded(400, "value", "INVALID_RESOURCE", "Resource is invalid", faults.Error())
	})
}
