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
		Retention: service.Retention{
			Period: "8 years after they end; encounters 30 days", Why: "the usual period for adult health records",
			Erasure:  service.ErasureDeletes,
			Expiring: []record.Table{record.Referrals, record.CareContacts},
			Traces:   []service.Trace{s.placeholderTrace()},
		},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathEnds,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			EndAtDeath: s.endAtDeath, Carry: s.carryRecords, Release: releaseRecords, Retire: s.retire,
		},
		Visibility: Visibility(), Export: Exported(), Part: Exported().RecordPart("ReadReferral"), Sections: s.sections(),
	}, {
		Table: record.HealthcareServices, Auxiliary: []record.Table{record.Endpoints}, Description: "healthcare services",
		Retention: service.KeptAsConfiguration(),
	}, {
		Table: record.TimeSlots, Description: "appointment slots",
		Retention: service.Retention{
			Period: "90 days after their end", Why: "shows past availability",
			Erasure: service.ErasureDeletes,
			Traces:  []service.Trace{slotTrace()},
		},
	}, service.InternalTables("IDs of referral and booking requests",
		record.ReferralRequests).Kept(service.Retention{
		Period: "24 hours; 8 years for a referral without an NHS number", Why: "recognises retries and responses",
		Erasure: service.ErasureLeaves,
		Remains: "the NHS number, for 24 hours",
	})}
}
