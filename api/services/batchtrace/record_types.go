package batchtrace

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{
		service.InternalTables("the progress of batch traces",
			record.Traces, record.TraceParts),
	}
}
