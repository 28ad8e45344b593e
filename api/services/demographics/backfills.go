package demographics

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

type owedRule = func(record.Reader) (record.Mutation, error)

// Backfills bring people whom earlier builds stored up to date. The arguments are the cluster versions since which a merge is
// noted with the record that stays, that record is as restricted as the other, people are stored in the form that answers show, and
// unusual ones have their posting.
func Backfills(merges, restrictions, tidy, unusual int) []service.Backfill {
	return []service.Backfill{
		{Name: "merges", Since: merges, Table: record.Demographics, Update: service.OldOwed(func(rec record.Record) (record.Subject, owedRule) {
			old := fhir.Number(rec.Key.Subject)
			retained, merged := people.SupersededBy(rec)
			if !merged {
				return "", nil
			}
			return record.Subject(retained), func(r record.Reader) (record.Mutation, error) { return NoteMerge(r, old, retained) }
		})},
		{Name: "restrictions", Since: restrictions, Table: record.Demographics, Update: service.OldOwed(func(rec record.Record) (record.Subject, owedRule) {
			retained, merged := people.SupersededBy(rec)
			standing, err := people.StandingOf(rec)
			if !merged || err != nil || standing.Security == people.Unrestricted {
				return "", nil
			}
			return record.Subject(retained), func(r record.Reader) (record.Mutation, error) { return Restrict(r, retained, standing.Security) }
		})},
		{Name: "people", Since: tidy, Table: record.Demographics, Update: service.OldOwed(func(rec record.Record) (record.Subject, owedRule) {
			if IsWhole(rec) {
				return "", nil
			}
			return rec.Key.Subject, func(r record.Reader) (record.Mutation, error) { return Repair(r, fhir.Number(rec.Key.Subject)) }
		})},
		{Name: people.UnusualBackfill, Since: unusual, Table: record.Demographics, Update: service.OldOwed(func(rec record.Record) (record.Subject, owedRule) {
			if standing, err := people.StandingOf(rec); err != nil || !standing.IsUnusual() {
				return "", nil
			}
			return rec.Key.Subject, func(r record.Reader) (record.Mutation, error) { return reindex(r, rec.Key) }
		})},
	}
}

// reindex gives a stored person the search record and the postings that this build makes. Version and time stay.
func reindex(r record.Reader, key record.Key) (m record.Mutation, err error) {
	rec, found, err := r.Get(key)
	if err != nil || !found {
		return m, err
	}
	w := record.Write{Key: key, Version: rec.Version, Reindexes: rec.Index, Attributes: rec.Attributes, Body: rec.Body}
	if w.Document, err = StoredDocument(r, rec, time.UnixMicro(rec.Time)); err == nil {
		err = post(&w)
	}
	return record.Mutation{Subject: key.Subject, Reads: []record.Read{{Key: key, Version: rec.Version}}, Writes: []record.Write{w}}, err
}
