package summaries

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes(kind service.RecordKind) []service.RecordType {
	return []service.RecordType{{
		Table: record.SummaryStates, Description: "summaries and who may see them",
		Auxiliary: []record.Table{record.Summaries, record.SummaryEvents, record.SummaryAlerts},
		Retention: service.KeptAsHealthRecord("summaries"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			AfterUnmerge: restorePermissions, Protect: carryPermission, Carry: carrySummaries, Release: releaseSummaries,
		},
		Visibility: Visibility(), Part: recordPart(),
		Kinds: []service.RecordKind{kind}, Sections: []service.Section{searchSection()},
		Reapply: refuseAgain, Reapplied: "refusals", ReapplyReads: onlyPermission,
		Sharing: &service.Sharing{Protects: holdsRefusal, Apply: refuseAgain},
	}}
}
