package quality

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{
		// These are derived from the Patient.
		service.InternalTables("data-quality issues",
			record.Quality, record.QualityQueues, record.QualitySummaries).Kept(service.Retention{
			Period: "as long as the Patient", Why: "derived data",
			Erasure: service.ErasureLeaves,
			Remains: "the NHS number, marked as gone, for ever",
		}),
	}
}
