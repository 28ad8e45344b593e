package pointers

import (
	"vertebra/api/fhir"
	"vertebra/api/people"
	"vertebra/api/service"
	"vertebra/storage/record"
)

// Exported is the pointers of all types.
func Exported() service.Exported {
	return service.Exported{Table: record.Pointers, Types: []string{"DocumentReference"},
		Resources: func(_ record.Reader, rec record.Record, concealed *people.Concealment) ([]service.Resource, error) {
			body, err := concealed.JSON(rec.Body)
			return []service.Resource{{Type: "DocumentReference", ID: fhir.MemberText(rec.Body, "id"), Body: body}}, err
		}}
}
