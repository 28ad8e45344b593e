package proxies

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.ProxyRoles, Auxiliary: []record.Table{record.ProxyRequests}, Description: "proxy roles",
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Restriction: service.RestrictionSuspends,
			Death: service.DeathEnds, EndAtDeath: endAtDeath,
			NewIdentity: service.NewIdentityLeaves, Retire: retire,
		},
		Visibility: Visibility(),
		Reapply:    reapplyRevocation, Reapplied: "revocations",
	}}
}
