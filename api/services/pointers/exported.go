package pointers

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Exported describes how bulk exports read pointers. They include all pointer types.
func Exported() service.Exported {
	return service.Exported{Table: record.Pointers, Types: []string{"DocumentReference"},
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			return []service.Resource{{Type: "DocumentReference", ID: fhir.MemberText(rec.Body, "id"), Body: rec.Body}}, nil
		}}
}
