package proxies

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.ProxyRoles, Auxiliary: []record.Table{record.ProxyRequests}, Description: "proxy roles",
		Retention: service.Retention{
			Period: "for ever", Why: "shows who could act for a patient, and when",
			Erasure: service.ErasureDeletes,
			Remains: "roles and requests in which the person is the proxy of another patient",
		},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Restriction: service.RestrictionSuspends,
			Death: service.DeathEnds, EndAtDeath: endAtDeath,
			NewIdentity: service.NewIdentityLeaves, Retire: retire,
		},
		Visibility: Visibility(),
		Reapply:    reapplyRevocation, Reapplied: "revocations",
	}}
}
