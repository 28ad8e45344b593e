package batchtrace

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{
		service.InternalTables("batch traces and opt-out checks that are still running",
			record.Traces, record.TraceParts).Kept(service.Retention{
			Period: "1 hour after the last progress", Why: "resumes an interrupted trace",
			Erasure: service.ErasureLeaves,
			Remains: "rows of a trace in progress, until it ends",
		}),
	}
}
