package bulk

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Communications, Description: "invitations",
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryInvitations, Release: releaseInvitations,
		},
		Visibility: Visibility(), Export: invitations(), Part: invitations().RecordPart(""),
	}, {
		Table: record.Groups, Description: "groups and measures",
	}, service.InternalTables("the progress and the output of jobs, and the deletions that exports report",
		record.PinnedMoments, record.BulkJobs, record.BulkPieces, record.BulkNotes, record.BulkMembers, record.Removals)}
}
