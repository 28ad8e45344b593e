package referrals

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Exported describes how bulk exports read referrals and bookings.
func Exported() service.ExportSpec {
	return service.ExportSpec{Table: record.Referrals, Types: []string{referral, appointment},
		Resources: func(r record.Reader, rec record.Record) ([]service.Resource, error) {
			if rec.Key.Rest == "" {
				return nil, nil
			}
			s, err := stateTable.Value(rec)
			if err != nil {
				return nil, err
			}
			resource, err := s.resource(r)
			if err != nil {
				return nil, err
			}
			return []service.Resource{{Type: s.Kind, ID: s.ID, Body: resource.JSON(), Parties: s.parties()}}, nil
		}}
}
