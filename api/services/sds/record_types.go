package sds

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.DirectorySystems, Description: "systems in the directory",
		Retention: service.KeptAsConfiguration(),
		Reapply:   service.NarrowAccess(narrow), Reapplied: "interactions and addresses taken away",
	}}
}
