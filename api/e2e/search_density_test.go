package e2e

import (
	"maps"
	"math/rand/v2"
	"net/url"
	"testing"

	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
	"vertebra/api/services/demographics"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/shard/candidates"
	"vertebra/index"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// searchCountingChecks returns the scores that a query finds, and the number of documents that it scored.
func (s *spine) searchCountingChecks(q index.Query) (scores map[string]float64, checks int) {
	s.t.Helper()
	check := q.Check
	q.Limit, q.Check = 10_000, func(d index.Document) (index.Match, bool) {
		checks++
		return check(d)
	}
	found, err := s.Search(s.t.Context(), &q, base.Freshness{})
	if err != nil {
		s.t.Fatal(err)
	}
	scores = map[string]float64{}
	for _, m := range found.Matches {
		scores[m.Subject] = m.Score
	}
	return scores, checks
}

// Searches among many people with one birth date find the same people with the same scores as a scan of all documents,
// while names and dates change, and without the search index.
func TestDenseSearchesEqualAScan(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, rng := newSpine(t), rand.New(rand.NewPCG(1, 2))
		oneOf := func(values ...string) string { return values[rng.IntN(len(values))] }
		draw := func(i int) details {
			family := oneOf("Smith", "Smith", "Smyth", "Msith", "Hart-Lowe", "Lowe", "Müller", "James", "O’Neill")
			if rng.IntN(3) > 0 {
				family = oneOf("Ash", "Black", "Craw", "Dun", "Fair", "Gold", "Kirk", "Whit") + oneOf("by", "ford", "ley", "man", "ton", "wood", "worth")
			}
			return details{
				citizenNumber(i), family, oneOf("James", "Jim", "J", "Anne Marie", "Annemarie", "Kathryn", "Catherine", "Smith", "Zoë", "Peter"),
				oneOf("male", "female"), oneOf("1950-03-02", "1950-03-02", "1950-03-02", "1950-03-02", "1950-03-03"), oneOf("LS1 6AE", "HX1 2AB", "BD8 7QX"),
			}
		}
		const population = 3 * candidates.WideFrom / 2
		documents := make([]index.Document, population)
		store := func(i int) {
			s.load(draw(i).line(oneOf("U", "U", "U", "U", "U", "U", "R", "V"), "", ""))
			documents[i] = s.template(citizenNumber(i), record.Demographics)[0].Document
		}
		for i := range population {
			store(i)
		}
		matches, engineSearches := 0, s.Host().Index.Metrics().Searches
		rounds := testenv.Size(75, 150)
		for range rounds {
			store(rng.IntN(population))
			d := draw(0)
			values := url.Values{
				"family": {d.family}, "given": {d.given}, "gender": {d.gender}, "birthdate": {d.birth}, "address-postalcode": {d.postcode}, "_fuzzy-match": {"true"},
			}
			values.Del(oneOf("family", "given", "gender", "address-postalcode"))
			search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
			if err != nil {
				t.Fatal(values, err)
			}
			probe := matching.Probe{Name: matching.Name{Family: d.family, Given: d.given}, Gender: d.gender, Birth: d.birth, Postcode: oneOf("", d.postcode)}
			for _, q := range []index.Query{search.Query(), *demographics.Index{}.Fuzzy(probe, 1), *demographics.Index{}.Exact(probe, 1)} {
				want := map[string]float64{}
				for _, document := range documents {
					if m, ok := q.Check(document); ok && q.Matches(document) {
						want[m.Subject] = m.Score
					}
				}
				got, checks := s.searchCountingChecks(q)
				matches += len(want)
				if !maps.Equal(got, want) || checks > len(want)+population/6 {
					t.Fatalf("%q finds %v after %d checks, want %v", q.Args, got, checks, want)
				}
			}
		}
		if used := s.Host().Index.Metrics().Searches - engineSearches; matches < 10*rounds/3 || used > 0 {
			t.Errorf("%d matches were found, and the search index was used %d times", matches, used)
		}
	})
}
