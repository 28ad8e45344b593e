package bulk

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Communications, Description: "invitations",
		Retention: service.KeptAsHealthRecord("invitations"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryInvitations, Release: releaseInvitations,
		},
		Visibility: Visibility(), Export: invitations(), Part: invitations().RecordPart(""),
	}, {
		Table: record.Groups, Description: "groups and measures",
		Retention: service.Retention{
			Period: "until deleted", Why: "they belong to their application",
			Erasure: service.ErasureLeaves,
			Remains: "the NHS number in a group that lists it, until its owner changes the group",
		},
	}, service.InternalTables("bulk jobs, their files, and the lists of deletions for incremental exports",
		record.PinnedMoments, record.BulkJobs, record.BulkPieces, record.BulkNotes, record.BulkMembers, record.Removals).Kept(service.Retention{
		Period: "files 24 hours; the rest 400 days", Why: "incremental exports and access records need them",
		Erasure: service.ErasureLeaves,
		Remains: "export files for up to 31 hours; " +
			"the NHS numbers, the times of merges, restrictions and an opt-out, and the IDs of resources, for 400 days",
	})}
}
