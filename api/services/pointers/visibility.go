package pointers

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
)

// pointerRule is the visibility rule of pointers. Requester.allowsType further limits reads, searches and the record search to
// the pointer types that the caller's organisation is permitted.
var pointerRule = visibility.Rule{
	Type: "DocumentReference",
	Unrestricted: visibility.Read | visibility.RecordSearch | visibility.Export | visibility.PseudonymisedExport |
		visibility.WholeRecord,
	Restricted:     visibility.Read | visibility.RecordSearch | visibility.Export | visibility.WholeRecord,
	VeryRestricted: visibility.Read | visibility.RecordSearch | visibility.WholeRecord,
	Parties:        custodianParty,
	Subject:        "subject",
	Pseudonymised: visibility.Projection{Mandatory: []string{"_status"}, Elements: visibility.Elements{
		"status":    visibility.OneOf("current", "superseded", "entered-in-error"),
		"docStatus": visibility.OneOf("preliminary", "final", "amended", "entered-in-error"),
		"type":      visibility.Concept,
		"category":  visibility.Concept,
		"date":      visibility.DateTime,
		"author":    visibility.Organisation,
		"custodian": visibility.Organisation,
		"content":   visibility.Object(visibility.Elements{"attachment": visibility.Mask}),
	}},
}

// Visibility returns the visibility rules of pointers.
func Visibility() []visibility.Rule { return []visibility.Rule{pointerRule} }

// custodianParty returns the custodian of a pointer, which is the only organisation that can write it.
func custodianParty(pointer *fhir.Value) people.Parties {
	return people.Parties{Organisation: pointer.Get("custodian").Get("identifier").Get("value").Str()}
}
