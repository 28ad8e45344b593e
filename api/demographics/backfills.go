package demographics

import (
	"vertebra/api/fhir"
	"vertebra/api/people"
	"vertebra/api/service"
	"vertebra/storage/record"
)

type owedRule = func(record.Reader) (record.Mutation, error)

// Backfills bring people whom earlier builds stored up to date. The arguments are the cluster versions since which a merge is
// noted with the record that stays, that record is as restricted as the other, and people are stored in the form that answers show.
func Backfills(merges, restrictions, tidy int) []service.Backfill {
	return []service.Backfill{
		{Name: "merges", Since: merges, Table: record.Demographics, Owed: func(rec record.Record) (record.Subject, owedRule) {
			old := fhir.Number(rec.Key.Subject)
			retained, merged := people.SupersededBy(rec)
			if !merged {
				return "", nil
			}
			return record.Subject(retained), func(r record.Reader) (record.Mutation, error) { return NoteMerge(r, old, retained) }
		}},
		{Name: "restrictions", Since: restrictions, Table: record.Demographics, Owed: func(rec record.Record) (record.Subject, owedRule) {
			retained, merged := people.SupersededBy(rec)
			standing, err := people.StandingOf(rec)
			if !merged || err != nil || standing.Security == people.Unrestricted {
				return "", nil
			}
			return record.Subject(retained), func(r record.Reader) (record.Mutation, error) { return Restrict(r, retained, standing.Security) }
		}},
		{Name: "people", Since: tidy, Table: record.Demographics, Owed: func(rec record.Record) (record.Subject, owedRule) {
			if IsWhole(rec) {
				return "", nil
			}
			return rec.Key.Subject, func(r record.Reader) (record.Mutation, error) { return Repair(r, fhir.Number(rec.Key.Subject)) }
		}},
	}
}
