package preferences

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Preferences, Auxiliary: []record.Table{record.PreferenceIDs}, Description: "data preferences",
		Retention: service.KeptForEver("an opt-out must outlast the records that it covers",
			service.TraceByBody(record.PreferenceIDs)),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			AfterUnmerge: restoreOptOuts, Protect: carryConsent, Carry: carryConsent, Release: releaseConsent,
		},
		Visibility: Visibility(), Part: recordPart(),
		Reapply: reapplyOptOut, Reapplied: "opt-outs",
		Sharing: &service.Sharing{Protects: holdsOptOut, Apply: shareOptOut},
	}}
}
