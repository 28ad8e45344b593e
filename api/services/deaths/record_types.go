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
		Retention: service.Retention{
			Period: "for ever; dismissed details 1 year", Why: "evidence for a recorded death",
			Erasure: service.ErasureDeletes,
			Remains: "the registration number; a registration that was never matched to the person",
			Traces:  []service.Trace{registrationTrace()},
		},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityLeaves,
			AfterUnmerge: s.afterUnmerge,
		},
	}}
}
