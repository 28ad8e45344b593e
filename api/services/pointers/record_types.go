package pointers

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func (s *consumer) recordTypes() []service.RecordType {
	kinds := s.kinds()
	retention := service.KeptAsHealthRecord("pointers")
	retention.Period = "until deleted"
	return []service.RecordType{{
		Table: record.Pointers, Description: "pointers",
		Retention: retention,
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryPointers, Release: releasePointers, Retire: retirePointers,
		},
		Visibility: Visibility(), Export: Exported(), Part: s.recordPart(),
		Kinds: kinds, Sections: []service.Section{s.section(kinds[0])},
		Reapply: deleteAgain, Reapplied: "deletions", Withdrawn: wasWithdrawn,
	}, {
		Table: record.PointerPermissions, Description: "permissions for pointers",
		Retention: service.KeptAsConfiguration(),
		Reapply:   service.NarrowAccess(narrowPermission), Reapplied: "rights taken away",
	}}
}
