package e2e

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// After the backfill, searches find patients stored by an earlier release as if they had just been loaded.
func TestPeopleOfEarlierBuildsAreFound(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		if made := demographics.Profile().DocumentVersion; made <= versions.Release1 || made > versions.Release2 {
			t.Fatalf("search records are regenerated at cluster version %d, which the second release did not introduce", made)
		}
		earlier := *demographics.Profile()
		earlier.DocumentVersion = 0
		config := cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: t.TempDir(), CacheBytes: 8 << 20,
			Profiles: map[record.Table]*index.Profile{record.Demographics: &earlier}}
		skipToTestDate(t)
		node := clustertest.StartNode(t, config)
		for number, patient := range map[record.Subject]string{
			record.Subject(numberByLetter["a"]): `"name":[{"use":"usual","family":"Hart"}],"telecom":[{"system":"phone","value":"+44 7700 900123"}]`,
			record.Subject(numberByLetter["b"]): `"name":[{"use":"usual","family":"Oldham","period":{"end":"2015-01-01"}},{"use":"usual","family":"Newsome"}]`,
			record.Subject(numberByLetter["c"]): `"name":[{"use":"official","family":"Ashdown"}],"deceasedBoolean":true`,
		} {
			body := fmt.Sprintf(`{"resourceType":"Patient","id":%q,"meta":{"versionId":"1"},"birthDate":"1975-06-07",%s}`, string(number), patient)
			if _, err := node.Update(t.Context(), number, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return storedEarlier(&earlier, number, []byte(body))
			}); err != nil {
				t.Fatal(err)
			}
		}
		found := func(by string) int {
			values, err := url.ParseQuery(by + "&birthdate=1975-06-07")
			if err != nil {
				t.Fatal(err)
			}
			search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
			if err != nil {
				t.Fatal(err)
			}
			query := search.Query()
			resp, err := node.Search(t.Context(), &query, base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			return len(resp.Matches)
		}
		const byPhone, byOldName = "family=Hart&phone=07700900123", "family=Oldham"
		if found(byPhone) != 0 || found(byOldName) != 1 {
			t.Fatal("it is stored as by this build")
		}
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}

		config.Profiles = map[record.Table]*index.Profile{record.Demographics: demographics.Profile()}
		config.Documents = map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error){
			record.Demographics: func(v record.Reader, stored record.Record, now time.Time) (index.Document, error) {
				return demographics.StoredDocument(v, stored, now)
			}}
		config.Backfills = backfills("people")
		node = clustertest.StartNode(t, config)
		defer node.Close()
		repaired := func() bool {
			view, err := node.View(t.Context(), record.Subject(numberByLetter["c"]), base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			defer view.Close()
			rec, _, err := view.Get(record.Key{Subject: record.Subject(numberByLetter["c"]), Table: record.Demographics})
			return err == nil && demographics.IsNormalised(rec)
		}
		testenv.Eventually(t, "the backfill repairs and indexes the people", func() bool {
			return found(byPhone) == 1 && found(byOldName) == 0 && found("family=Newsome") == 1 && repaired()
		})
	})
}

// storedEarlier stores a Patient with the search record of releases that did not normalise phone numbers.
func storedEarlier(profile *index.Profile, number record.Subject, body []byte) (record.Mutation, error) {
	writes, err := demographics.PersonWrites(demographics.Person{Number: fhir.Number(number), Version: 1, Body: body})
	if err != nil {
		return record.Mutation{}, err
	}
	const phone = 12
	var document index.Document
	for f, value := range index.Document(writes[0].Document).All() {
		if f != phone || value[0] == '+' {
			document = document.With(f, value)
		}
	}
	writes[0].Document, writes[0].Postings = document, nil
	for _, p := range profile.Postings(document) {
		writes[0].Postings = append(writes[0].Postings, record.Posting(p))
	}
	return record.Mutation{Subject: number, Reads: []record.Read{{Key: writes[0].Key}}, Writes: writes}, nil
}
