package summaries

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

// contentRules apply to summaries and alerts. The exceptions are what the national service's own examples need. The
// service fills in the observer of an alert; see nameSource.
var contentRules = validate.Rules{
	Release:              schema.R4,
	ShortLastUpdated:     true,
	ShortCompositionDate: true,
	Optional: []validate.Field{
		{Path: "Composition.title"}, {Path: "Condition.subject"}, {Path: "Procedure.subject"},
		{Path: "ImmunizationRecommendation.Recommendation.forecastStatus"},
		{Path: "AuditEvent.source"}, {Path: "AuditEvent.Source.observer"},
	},
}

// checkContent returns the error for a resource whose own checks returned own, which takes precedence.
func checkContent(resource *fhir.Value, own error) error {
	return contentRules.Check(resource).Reject(own, func(faults validate.Faults) *fhir.Issue { return badValue(faults.Error()) })
}
