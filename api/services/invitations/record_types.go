package invitations

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.InvitationPreferences, Description: "invitation preferences",
		Retention: service.KeptForEver("a refusal must outlast the records that it covers"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionKeeps, NewIdentity: service.NewIdentityCarries,
			Protect: carryPreferences, Carry: carryPreferences, Release: releasePreferences,
		},
		Reapply: reapplyRefusals, Reapplied: "declined invitations",
		Sharing: &service.Sharing{Protects: holdsRefusal, Apply: reapplyRefusals},
	}}
}
