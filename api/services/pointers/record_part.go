package pointers

import (
	"context"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordPart adds pointers to the whole record. Patients see all types, and a healthcare worker those that the
// organisation is permitted.
func (s *consumer) recordPart() service.RecordPart {
	all := Exported()
	part := all.RecordPart("SearchPointers")
	part.Read = func(ctx context.Context, q service.RecordQuery, found func(service.Resource) error) error {
		if q.Call.Caller().Mode == access.Patient {
			return q.Each(all, found)
		}
		requester, err := s.requester(ctx, q.Call)
		if err != nil {
			return err
		}
		permitted := all
		permitted.Resources = func(r record.Reader, rec record.Record) ([]service.Resource, error) {
			if a, err := decodeAttributes(rec.Attributes); err != nil || !requester.allowsType(a.kind) {
				return nil, err
			}
			return all.Resources(r, rec)
		}
		return q.Each(permitted, found)
	}
	return part
}
