package newborn

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.NewbornResults, Description: "newborn screenings",
		Life:   &service.LifeEvents{},
		Export: ExportSpec(), Activity: true,
	}}
}
