package demographics_test

import (
	"errors"
	"net/url"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// shelf is an in-memory shard of patients.
type shelf struct{ *recordtest.FakeShard }

func newShelf() *shelf { return &shelf{recordtest.New()} }

// apply applies a mutation. It reports false if a precondition fails.
func (s *shelf) apply(m record.Mutation) bool {
	err := s.Apply(m)
	if err != nil && !errors.Is(err, recordtest.ErrCondition) {
		panic(err)
	}
	return err == nil
}

func (s *shelf) load(t testing.TB, lines ...string) {
	t.Helper()
	for _, line := range lines {
		seed, err := demographics.ParseSeed([]byte(line))
		if err != nil {
			t.Fatalf("seed: %v in %s", diagnostics(err), line)
		}
		d, err := runLoad(s, seed)
		if err != nil || !s.apply(d.Mutation) {
			t.Fatalf("load: %v", err)
		}
	}
}

// find runs a query as the cluster does: candidates, then Check, each match once.
func (s *shelf) find(q index.Query) []index.Match {
	best := map[string]index.Match{}
	for _, d := range s.Documents {
		if !q.Prefilter()(d) || !q.Matches(d) {
			continue
		}
		if m, ok := q.Check(d); ok && m.Score > best[m.Subject].Score {
			best[m.Subject] = m
		}
	}
	var all []index.Match
	for _, m := range best {
		all = append(all, m)
	}
	return all
}

// trace returns the response to a search.
func (s *shelf) trace(t testing.TB, query string, mode access.Mode) (fhir.Response, error) {
	t.Helper()
	values, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	search, err := demographics.ParseSearch(values, access.Caller{Mode: mode})
	if err != nil {
		return fhir.Response{}, err
	}
	var hits []demographics.Hit
	for _, m := range s.find(search.Query()) {
		if rec, ok, _ := s.Get(record.Key{Subject: record.Subject(m.Subject), Table: record.Demographics}); ok {
			hits = append(hits, demographics.Hit{Match: m, Record: rec})
		}
	}
	return search.Bundle(hits, publicBase, noon())
}

func noon() time.Time { return time.Date(2025, 6, 1, 12, 0, 0, 0, time.UTC) }

// diagnostics formats an error as the client sees it.
func diagnostics(err error) string {
	issue, ok := err.(*fhir.Issue)
	if !ok {
		return "no issue: " + errorText(err)
	}
	return issue.Coding.Code + ": " + issue.Diagnostics
}

func errorText(err error) string {
	if err == nil {
		return "nil"
	}
	return err.Error()
}
