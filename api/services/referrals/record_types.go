package referrals

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func (s *server) recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Referrals, Description: "referrals and bookings",
		Auxiliary: []record.Table{
			record.ReferralContents, record.ReferralMessages, record.CareContacts, record.BookingFences, record.ReferralTasks,
		},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathEnds,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			EndAtDeath: s.endAtDeath, Carry: s.carryRecords, Release: releaseRecords, Retire: s.retire,
		},
		Visibility: Visibility(), Export: Exported(), Part: Exported().RecordPart("ReadReferral"), Sections: s.sections(),
	}, {
		Table: record.HealthcareServices, Auxiliary: []record.Table{record.Endpoints}, Description: "healthcare services",
	}, {
		Table: record.TimeSlots, Description: "appointment slots",
	}, service.InternalTables("request IDs, for retries",
		record.ReferralRequests)}
}
