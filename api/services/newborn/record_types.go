package newborn

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.NewbornResults, Description: "newborn screenings",
		Retention: service.KeptAsHealthRecord("newborn-screenings"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryScreenings, Release: releaseScreenings,
		},
		Export: ExportSpec(), Activity: true,
	}}
}
