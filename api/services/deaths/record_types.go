package deaths

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func (s *server) recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.DeathRegistrations, Description: "registrations of deaths",
		Auxiliary: []record.Table{record.DeathRegistrationIDs},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityLeaves,
			AfterUnmerge: s.afterUnmerge,
		},
	}}
}
