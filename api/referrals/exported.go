package referrals

import (
	"vertebra/api/people"
	"vertebra/api/service"
	"vertebra/storage/record"
)

// Exported is the referrals and bookings with their present status.
func Exported() service.Exported {
	return service.Exported{Table: record.Referrals, Types: []string{referral, appointment},
		Resources: func(r record.Reader, rec record.Record, concealed *people.Concealment) ([]service.Resource, error) {
			if rec.Key.Rest == "" {
				return nil, nil
			}
			var s state
			if err := decode(rec.Body, &s); err != nil {
				return nil, err
			}
			resource, err := s.resource(r)
			if err != nil {
				return nil, err
			}
			body, err := concealed.JSON(resource.JSON())
			return []service.Resource{{Type: s.Kind, ID: s.ID, Body: body}}, err
		}}
}
