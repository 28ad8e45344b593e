package demographics

import (
	"context"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
)

// recordPart returns the Patient of the whole record, which every reader of that record sees.
func recordPart() service.RecordPart {
	types := []string{"Patient"}
	return service.RecordPart{Types: types, PastTypes: types, Open: true, Read: readRecordPart}
}

// readRecordPart reads the Patient under the surviving number. For a past time at which that number was not in use, it
// reads the Patient under a number that has since been merged into it.
func readRecordPart(_ context.Context, q service.RecordQuery, found func(service.Resource) error) error {
	for _, view := range q.Views {
		rec, exists, err := view.Reader.Get(people.Key(view.Number))
		if err != nil {
			return err
		}
		if !exists {
			continue
		}
		a, err := attributesOf(rec)
		if err != nil {
			return err
		}
		if a.Status.State != people.Live {
			continue
		}
		caller := q.Call.Caller()
		body, err := a.view(rec.Body, viewOf(caller, a.Security.Stricter(q.Security)), caller.Attributes)
		if err != nil {
			return err
		}
		return found(service.Resource{Type: "Patient", ID: string(view.Number), Body: body})
	}
	return nil
}
