package e2e

import (
	"fmt"
	"slices"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/services/demographics"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

func TestRecallOfPeopleThatEarlierBuildsStored(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		open, numbers := nth(1), []string{nth(1), nth(2), nth(3), nth(4)}
		for i, standing := range []people.AccessStatus{
			{Security: people.Unrestricted}, {Security: people.VeryRestricted},
			{Security: people.Unrestricted, Status: people.Status{State: people.Superseded, MergedInto: fhir.Number(open)}},
			{Security: people.Unrestricted, Status: people.Status{State: people.Invalidated}},
		} {
			s.vaccinate(numbers[i], "1", vaccineA, "2025-10-10")
			s.change(numbers[i], func(record.Reader) (record.Mutation, error) {
				body := fmt.Appendf(nil, `{"resourceType":"Patient","id":%q,"meta":{"security":[{"code":"%c"}]}}`, numbers[i], standing.Security)
				writes, err := demographics.PersonWrites(demographics.Person{Number: fhir.Number(numbers[i]), Version: 1, Body: body, Status: standing.Status})
				if err != nil {
					return record.Mutation{}, err
				}
				writes[0].Postings = slices.DeleteFunc(writes[0].Postings, func(p record.Posting) bool { return p.Field == people.FieldUnusual })
				return record.Mutation{Subject: writes[0].Key.Subject, Writes: writes}, nil
			})
		}
		note := func(stands string) {
			for _, shard := range s.Table().Shards()[1:] {
				key := record.Key{Subject: shard.Claim().InternalSubject("backfill/" + people.UnusualBackfill), Table: record.ShardComposites}
				s.change(string(key.Subject), func(r record.Reader) (record.Mutation, error) {
					was, _, err := r.Get(key)
					return record.Mutation{Subject: key.Subject, Writes: []record.Write{{Key: key, Version: was.Version + 1, Body: []byte(stands)}}}, err
				})
			}
		}
		// A missing posting skews the counts, which proves that counting does not read Patients. It must not disclose a
		// patient.
		s.recall("lot=1&limit=1", "total", "4")
		s.recall("lot=1", "people.#.nhsNumber", `["`+open+`"]`)

		// Only the first person is on the page, so that the counts are those of the search.
		note("begun")
		s.recall("lot=1&limit=1", "total", "1", "withheld", "2", "people.0.nhsNumber", open)
		for _, number := range numbers {
			s.change(number, func(r record.Reader) (record.Mutation, error) {
				rec, _, err := r.Get(people.Key(fhir.Number(number)))
				ask, owed := backfills(people.UnusualBackfill)[0].TxnFor(rec)
				if err != nil || !owed {
					return record.Mutation{}, err
				}
				if number == open {
					t.Error("a usual person is written again")
				}
				return ask.Rule(r)
			})
		}
		note("done")
		s.recall("lot=1&limit=1", "total", "1", "withheld", "2", "people.0.nhsNumber", open)
	})
}
