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
		Life:       &service.LifeEvents{},
		Visibility: Visibility(), Export: Exported(), Part: recordPart(), Kinds: s.kinds(),
		Reapply: restrictAgain, Reapplied: "restrictions",
	}, {
		Table: people.MergeListTable, Description: "merges of numbers",
		Life: &service.LifeEvents{},
	}, {
		Table: record.RelatedPersons, Description: "related persons",
		Life: &service.LifeEvents{},
	}, {
		Table: record.Coverages, Description: "health insurance cards",
		Life: &service.LifeEvents{},
	}, service.InternalTables("locks that are held while a patient is created",
		record.Claims)}
}
