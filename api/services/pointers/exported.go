package pointers

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Exported describes how bulk exports read pointers. They include all pointer types.
func Exported() service.ExportSpec {
	return service.ExportSpec{Table: record.Pointers, Types: []string{"DocumentReference"},
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			return []service.Resource{{Type: "DocumentReference", ID: fhir.StringField(rec.Body, "id"), Body: rec.Body}}, nil
		}}
}
