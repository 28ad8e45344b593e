package implants

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Implants, Description: "implants",
		Retention: service.KeptAsHealthRecord("implants"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryImplants, Release: releaseImplants, Retire: retireImplants,
		},
		Visibility: Visibility(), Export: ExportSpec(), Part: ExportSpec().RecordPart("SearchImplants", resourceType),
		Sections: []service.Section{{
			Name: "implants", Types: []string{resourceType}, Operation: "SearchImplants", Read: readSection,
		}},
		Recall: service.RecallSource{Administrations: Administrations, Type: resourceType},
	}}
}
