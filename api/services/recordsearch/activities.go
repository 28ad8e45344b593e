package recordsearch

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// activityTables hold the clinical resources that have no read operation of their own. A healthcare worker sees them
// with the permission for the record search.
type activityTables []service.ExportSpec

var activityTypes = []string{"Encounter", "Condition", "Procedure", "Observation"}

// each calls found for each resource under one NHS number.
func (tables activityTables) each(r record.Reader, n fhir.Number, found func(service.Resource) error) error {
	for _, table := range tables {
		if err := table.Each(r, n, found); err != nil {
			return err
		}
	}
	return nil
}

func (tables activityTables) section() service.Section {
	read := func(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, found func(service.Text) error) error {
		return people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, holder people.Holder) error {
			return tables.each(r, holder.Number, func(one service.Resource) error {
				text := service.TextOf(one.Body)
				text.Parties = one.Parties
				return found(text)
			})
		})
	}
	return service.Section{Name: "activities", Types: activityTypes, Read: read}
}

func (tables activityTables) recordPart() service.RecordPart {
	read := func(_ context.Context, q service.RecordQuery, found func(service.Resource) error) error {
		for _, view := range q.Views {
			for _, table := range tables {
				if err := q.Scan(table, view.Reader, view.Number, found); err != nil {
					return err
				}
			}
		}
		return nil
	}
	return service.RecordPart{Types: activityTypes, Operation: "SearchRecord", Read: read}
}
