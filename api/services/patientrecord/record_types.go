package patientrecord

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.CardKeys, Description: "keys of vaccination certificates",
		Retention: service.KeptAsConfiguration(),
		Reapply:   service.NarrowAccess(withoutWithdrawn), Reapplied: "keys withdrawn",
	}}
}
