package immunisations

import (
	"vertebra/api/people"
	"vertebra/api/service"
	"vertebra/storage/record"
)

// Exported is the vaccinations as they are read by id. Their kind is the vaccine type.
func Exported() service.Exported {
	return service.Exported{Table: record.Immunisations, Types: []string{"Immunization"},
		Resources: func(_ record.Reader, rec record.Record, concealed *people.Concealment) ([]service.Resource, error) {
			s, err := decode(rec)
			one := service.Resource{Type: "Immunization", ID: s.id(), Kind: s.vaccine}
			switch {
			case err != nil || s.deleted:
			case concealed == nil:
				one.Body = rec.Body
			default:
				shown, err := audience{concealed: concealed}.show(s)
				if err != nil {
					return nil, err
				}
				one.Body = shown.JSON()
			}
			return []service.Resource{one}, err
		}}
}
