package deidentify

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{
		service.InternalTables("the keys of pseudonym domains, and the log of their use",
			record.PseudonymKeys, record.Reidentifications),
	}
}
