package message

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
)

// PrescriptionRule returns the visibility rule of whole prescriptions, as the trackers show them.
func PrescriptionRule() visibility.Rule {
	const paths = visibility.Read | visibility.RecordSearch
	return visibility.Rule{
		Type: "RequestGroup", Unrestricted: paths, Restricted: paths, VeryRestricted: paths, PracticeRecord: true,
	}
}

// Visibility returns the visibility rules of prescriptions, their items and their dispenses. An exported item of
// a restricted patient names neither the practice nor the pharmacy.
func Visibility() []visibility.Rule {
	return []visibility.Rule{PrescriptionRule(), {
		Type:           "MedicationRequest",
		Unrestricted:   visibility.Export | visibility.PseudonymisedExport | visibility.WholeRecord,
		Restricted:     visibility.Export | visibility.WholeRecord,
		VeryRestricted: visibility.WholeRecord,
		Redact:         redactPlaces,
		Parties:        prescriberParty,
		PracticeRecord: true,
		Subject:        "subject",
		Pseudonymised: visibility.Projection{
			Mandatory: []string{"_status", "_intent", "medicationCodeableConcept"},
			Elements: visibility.Elements{
				"status": visibility.OneOf("active", "on-hold", "cancelled", "completed", "entered-in-error", "stopped", "draft",
					"unknown"),
				"intent":                    visibility.OneOf("order"),
				"medicationCodeableConcept": visibility.Concept,
				"doNotPerform":              visibility.Boolean,
				"authoredOn":                visibility.DateTime,
				"requester":                 visibility.Organisation,
				"dosageInstruction":         codedDosage,
				"dispenseRequest":           orderedSupply(visibility.Quantity),
				"courseOfTherapyType":       visibility.Concept,
			},
		},
	}, {
		Type:           "MedicationDispense",
		Unrestricted:   visibility.Export | visibility.PseudonymisedExport | visibility.Recall | visibility.WholeRecord,
		Restricted:     visibility.Export | visibility.Recall | visibility.WholeRecord,
		VeryRestricted: visibility.Recall | visibility.WholeRecord,
		Redact:         redactPlaces,
		Subject:        "subject",
		Pseudonymised: visibility.Projection{
			Mandatory: []string{"_status", "medicationCodeableConcept"},
			Elements: visibility.Elements{
				"status":                    visibility.OneOf("completed"),
				"medicationCodeableConcept": visibility.Concept,
				"type":                      visibility.Concept,
				"quantity":                  visibility.Quantity,
				"dosageInstruction":         codedDosage,
				"whenHandedOver":            visibility.DateTime,
				"performer":                 visibility.Performers,
			},
		},
	}}
}

// redactPlaces removes the organisations from an item or a dispense. The prescription's ID goes too, because it contains
// the prescriber's ODS code.
func redactPlaces(resource *fhir.Value) {
	resource.Delete("requester")
	resource.Delete("performer")
	resource.Delete("groupIdentifier")
}

// prescriberParty returns the organisation that ordered an item.
func prescriberParty(item *fhir.Value) people.Parties {
	return people.Parties{Organisation: item.Get("requester").Get("identifier").Get("value").Str()}
}
