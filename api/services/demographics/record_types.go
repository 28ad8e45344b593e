package demographics

import (
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func (s *server) recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Demographics, Auxiliary: []record.Table{record.Register}, Description: "people",
		Retention: service.Retention{
			Period: "for ever", Why: "every other record depends on them",
			Erasure: service.ErasureDeletes,
			Remains: "the NHS number, marked as invalid, for ever",
		},
		// The identity service creates the Patient of a new identity from the back office's request.
		Life: &service.LifeEvents{
			Merge: service.MergePrefersSurvivor, Unmerge: service.UnmergeNeedsReview, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityLeaves,
			AfterUnmerge: dropInheritedDeaths,
		},
		Visibility: Visibility(), Export: Exported(), Part: recordPart(), Kinds: s.kinds(),
		Reapply: protectAgain, Reapplied: "restrictions, invalidations and unmerges", ReapplyReads: onlyAccessStatus,
		Sharing: &service.Sharing{Protects: concealsPatient, Apply: protectAgain},
	}, {
		Table: people.MergeListTable, Description: "merges of numbers",
		Retention: service.KeptForEver("an old number must keep leading to its patient"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionKeeps, NewIdentity: service.NewIdentityLeaves,
		},
	}, {
		Table: record.RelatedPersons, Description: "related persons",
		Retention: service.Retention{
			Period: "for ever", Why: "part of the demographic record",
			Erasure: service.ErasureDeletes,
			Remains: "what another patient's record says about the person as their relative",
		},
		// A relative's details would identify the former identity, and after an adoption the birth family.
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityLeaves,
		},
		Reapply: unlinkAgain, Reapplied: "removed links", ReapplyDeletions: true, Withdrawn: wasUnlinked,
	}, {
		Table: record.Coverages, Description: "health insurance cards",
		Retention: service.KeptAsHealthRecord("insurance-cards"),
		// A card is issued to the former identity, and its number would link the two.
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionKeeps, NewIdentity: service.NewIdentityLeaves,
		},
	}, service.InternalTables("locks that are held while a patient is created",
		record.Claims).Kept(service.Retention{
		Period: "for ever", Why: "a late retry must not create a second patient",
		Erasure: service.ErasureDeletes,
		Traces:  []service.Trace{claimTrace()},
	})}
}
