package demographics

import (
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Exported describes the export of Patients, which are redacted as for an application-restricted caller.
func Exported() service.ExportSpec {
	return service.ExportSpec{Table: record.Demographics, Types: []string{"Patient"},
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			patient := service.Resource{Type: "Patient", ID: string(rec.Key.Subject)}
			standing, err := people.AccessStatusOf(rec)
			if err != nil || standing.Status.State != people.Live {
				return []service.Resource{patient}, err
			}
			rec, a, err := person(rec, true, nil)
			if err == nil {
				patient.Body, err = a.view(rec.Body, viewOf(access.Caller{Mode: access.Application}, a.Security), access.Caller{}.Attributes)
			}
			return []service.Resource{patient}, err
		}}
}
