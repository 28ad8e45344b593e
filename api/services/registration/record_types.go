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
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Restriction: service.RestrictionRedacts,
			Death: service.DeathEnds, EndAtDeath: endApplications(reasonDeath),
			NewIdentity: service.NewIdentityLeaves, Retire: endApplications(reasonInvalid),
		},
		Visibility: Visibility(),
	}}
}
