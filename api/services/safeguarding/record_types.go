package safeguarding

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.SafeguardingPlans, Description: "child protection plans",
		Auxiliary: []record.Table{record.SafeguardingAccesses},
		Retention: service.KeptAsHealthRecord("protection-plans"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionKeeps, NewIdentity: service.NewIdentityCarries,
			Protect: carryPlans, Carry: carryPlans, Release: releasePlans,
		},
	}}
}
