package registration

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func (s *server) recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.RegistrationTasks, Description: "GP registration tasks",
		Auxiliary: []record.Table{record.RegistrationNotices},
		Retention: service.Retention{
			Period: "8 years after they end", Why: "the usual period for adult health records",
			Erasure:  service.ErasureDeletes,
			Expiring: []record.Table{record.RegistrationTasks, record.RegistrationNotices},
		},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Restriction: service.RestrictionRedacts,
			Death: service.DeathEnds, EndAtDeath: endApplications(reasonDeath),
			NewIdentity: service.NewIdentityLeaves, Retire: endApplications(reasonInvalid),
		},
		Visibility: Visibility(),
	}}
}
