package results

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func (s *server) recordTypes() []service.RecordType {
	types := []string{reportRule.Type}
	return []service.RecordType{{
		Table: record.ResultDocuments, Auxiliary: []record.Table{record.Results}, Description: "laboratory results",
		Retention: service.KeptAsHealthRecord("results"),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryResults, Release: releaseResults,
		},
		Visibility: Visibility(),
		Sections:   []service.Section{{Name: "results", Types: types, Operation: "ReadResult", Read: s.readSection}},
		Part:       service.RecordPart{Types: types, Operation: "SearchResults", Read: s.readRecordPart},
	}}
}
