package operations

import (
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// PacksBackfill names the backfill that recalls of dispensed medicines wait for.
const PacksBackfill = "packs"

// recordTypes declares the service's kinds of record.
func (s *server) recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Prescriptions, Description: "prescriptions",
		Auxiliary: []record.Table{record.PrescriptionDocuments, record.PrescriptionUpdates},
		Retention: service.Retention{
			Period: "1 year after they are hidden, and at least 18 months", Why: "the periods of the national service",
			Erasure:  service.ErasureDeletes,
			Expiring: []record.Table{record.Prescriptions, record.PrescriptionUpdates},
		},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathEnds,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			EndAtDeath: prescriptions.StopAtDeath, Renominate: prescriptions.Renominate,
			Release: prescriptions.ReleaseWithheld, Retire: prescriptions.Retire,
			Carry: prescriptions.Copier{AcceptsUnsigned: s.signatures.Unsigned, RewriteMessage: message.Rewrite}.Carry,
		},
		Visibility: message.Visibility(), Export: message.ExportSpec(),
		Part: message.RecordPart("ViewPrescription", func() time.Time { return s.env.Now() }), Sections: s.sections(),
		Recall: service.RecallSource{Administrations: Administrations, Type: "MedicationDispense", Backfill: PacksBackfill},
	}, service.InternalTables("stored results of pharmacies' downloads of prescriptions",
		record.PrescriptionReleases).Kept(service.Retention{
		Period: "36 days", Why: "a retry must return the same prescriptions",
		Erasure: service.ErasureLeaves,
		Remains: "the NHS number and prescription IDs, for 36 days",
	})}
}
