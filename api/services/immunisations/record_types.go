package immunisations

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes(kind service.RecordKind) []service.RecordType {
	return []service.RecordType{{
		Table: record.Immunisations, Description: "vaccinations",
		Auxiliary: []record.Table{record.ImmunisationIdentifiers},
		Retention: service.KeptAsHealthRecord("vaccinations", placeholderTrace()),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryVaccinations, Release: releaseVaccinations, Retire: retireVaccinations,
		},
		Visibility: Visibility(), Export: ExportSpec(), Part: ExportSpec().RecordPart("SearchImmunizations", "Immunization"),
		Kinds: []service.RecordKind{kind}, Sections: []service.Section{kind.Section("vaccinations")},
		Recall: service.RecallSource{Administrations: Administrations, Type: "Immunization"},
	}, service.InternalTables("the vaccine types, which operators set",
		record.VaccineTypes).Kept(service.KeptAsConfiguration())}
}
