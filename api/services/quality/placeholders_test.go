package quality

import (
	"encoding/json"
	"slices"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestBackfillsApplyTheCurrentMatchingRules(t *testing.T) {
	const number, changed = "9990000018", day(20000)
	for _, c := range []struct {
		given      string
		duplicates []fhir.Number
		since      day
		checks     int
	}{
		{given: "Leah"},
		{given: "Baby Girl", since: changed, checks: 1},
		{given: "Leah", duplicates: []fhir.Number{"9990000026"}, checks: 1},
	} {
		body, err := json.Marshal(state{Changed: changed, Duplicates: c.duplicates})
		if err != nil {
			t.Fatal(err)
		}
		stored := record.Record{Key: record.Key{Subject: number, Table: record.Quality}, Version: 1, Body: body}
		patient := record.Record{Key: people.Key(number), Version: 1, Time: changed.start().UnixMicro(),
			Body: []byte(`{"name":[{"use":"usual","family":"Greenwood","given":["` + c.given + `"]}]}`)}
		_, update := backfillPlaceholders(patient)
		if update == nil {
			_, update = backfillDuplicates(stored)
		}
		var m record.Mutation
		if update != nil {
			m, err = txn.Run(recordtest.New(patient, stored), number, update)
		}
		var after state
		if at := slices.IndexFunc(m.Writes, func(w record.Write) bool { return w.Key == stored.Key }); at >= 0 {
			err = json.Unmarshal(m.Writes[at].Body, &after)
		}
		if err != nil || after.Since[placeholderName] != c.since || len(m.Appends) != c.checks || len(m.Events) != 0 {
			t.Errorf("%+v: since %d, %d checks, %d events, %v", c, after.Since[placeholderName], len(m.Appends), len(m.Events), err)
		}
	}
}
