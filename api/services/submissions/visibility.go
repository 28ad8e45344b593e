package submissions

import (
	"maps"

	"vertebra/api/framework/visibility"
)

const hl7CodeSystems = "http://terminology.hl7.org/CodeSystem/"

// Visibility returns the visibility rules of submitted activity. Newborn results follow the rule for Observation.
//
// Providers write these resources freely, and any part of one can say where a restricted patient is treated. The record
// search therefore skips them, and exports keep only the clinical elements. A recall finds only the types that can record
// the use of a product: listing patients by diagnosis or by result requires the scope for exports.
func Visibility() []visibility.Rule {
	rule := func(resourceType string, recall visibility.Path, elements visibility.Elements) visibility.Rule {
		return visibility.Rule{
			Type: resourceType,
			Unrestricted: visibility.RecordSearch | visibility.Export | visibility.PseudonymisedExport | recall |
				visibility.WholeRecord,
			Restricted:     visibility.Export | recall,
			VeryRestricted: recall,
			Redact:         redactPlaces,
			Subject:        "subject",
			Pseudonymised:  visibility.Projection{Elements: elements, Mandatory: mandatoryElements[resourceType]},
		}
	}
	status := func(system string, codes ...string) visibility.Keep {
		coding := visibility.CodingFrom(hl7CodeSystems+system, codes...)
		return visibility.Object(visibility.Elements{"coding": visibility.Each(coding)})
	}
	return []visibility.Rule{
		rule("Encounter", visibility.Recall, visibility.Elements{
			"status": visibility.OneOf("planned", "arrived", "triaged", "in-progress", "onleave", "finished", "cancelled",
				"entered-in-error", "unknown"),
			"class": visibility.CodingFrom(hl7CodeSystems+"v3-ActCode", "AMB", "EMER", "FLD", "HH", "IMP", "ACUTE", "NONAC",
				"OBSENC", "PRENC", "SS", "VR"),
			"type":            visibility.Concept,
			"serviceType":     visibility.Concept,
			"priority":        visibility.Concept,
			"period":          visibility.Period,
			"length":          visibility.Duration,
			"reasonCode":      visibility.Concept,
			"serviceProvider": visibility.Organisation,
		}),
		rule("Procedure", visibility.Recall, visibility.Elements{
			"status": visibility.OneOf("preparation", "in-progress", "not-done", "on-hold", "stopped", "completed",
				"entered-in-error", "unknown"),
			"category":          visibility.Concept,
			"code":              visibility.OrMask(visibility.Concept),
			"performedDateTime": visibility.DateTime,
			"performedPeriod":   visibility.Period,
			"reasonCode":        visibility.Concept,
			"bodySite":          visibility.Concept,
			"outcome":           visibility.Concept,
			"performer":         visibility.Performers,
		}),
		rule("Condition", 0, visibility.Elements{
			"clinicalStatus": status("condition-clinical", "active", "recurrence", "relapse", "inactive", "remission", "resolved"),
			"verificationStatus": status("condition-ver-status", "unconfirmed", "provisional", "differential", "confirmed",
				"refuted", "entered-in-error"),
			"category":          visibility.Concept,
			"severity":          visibility.Concept,
			"code":              visibility.OrMask(visibility.Concept),
			"bodySite":          visibility.Concept,
			"onsetDateTime":     visibility.DateTime,
			"onsetPeriod":       visibility.Period,
			"abatementDateTime": visibility.DateTime,
			"recordedDate":      visibility.DateTime,
		}),
		rule("Observation", 0, with(codedResult, visibility.Elements{
			"status": visibility.OneOf("registered", "preliminary", "final", "amended", "corrected", "cancelled",
				"entered-in-error", "unknown"),
			"category":          visibility.Concept,
			"effectiveDateTime": visibility.DateTime,
			"effectivePeriod":   visibility.Period,
			"effectiveInstant":  visibility.DateTime,
			"issued":            visibility.DateTime,
			"bodySite":          visibility.Concept,
			"method":            visibility.Concept,
			"performer":         visibility.Organisation,
			"component":         visibility.Object(codedResult, "code"),
		})),
	}
}

// codedResult lists the pseudonymised elements of the result in an Observation or in one of its components.
var codedResult = visibility.Elements{
	"code":                 visibility.Concept,
	"valueQuantity":        visibility.Quantity,
	"valueCodeableConcept": visibility.Concept,
	"valueBoolean":         visibility.Boolean,
	"valueInteger":         visibility.Number,
	"interpretation":       visibility.Concept,
}

// mandatoryElements are those that FHIR requires of each type, apart from the subject.
var mandatoryElements = map[string][]string{
	"Encounter": {"_status", "class"}, "Procedure": {"_status"}, "Observation": {"_status", "code"},
}

// with returns the union of two lists of elements.
func with(a, b visibility.Elements) visibility.Elements {
	union := maps.Clone(a)
	maps.Copy(union, b)
	return union
}
