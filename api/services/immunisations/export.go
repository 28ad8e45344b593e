package immunisations

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// ExportSpec declares that exports have vaccinations. A resource's Kind is its vaccine type.
func ExportSpec() service.ExportSpec {
	return service.ExportSpec{Table: record.Immunisations, Types: []string{"Immunization"},
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			s, err := decode(rec)
			one := service.Resource{Type: "Immunization", ID: s.id(), Kind: s.vaccine}
			if err == nil && !s.deleted {
				one.Body = rec.Body
			}
			return []service.Resource{one}, err
		}}
}
