package demographics_test

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
	"vertebra/api/services/demographics"
	"vertebra/bench/people"
	"vertebra/index"
	"vertebra/lab/property"
)

// checkSieve checks that the query's sieve passes the document if Check accepts it, and reports whether Check does.
func checkSieve(t interface{ Fatalf(string, ...any) }, q *index.Query, d index.Document) bool {
	_, accepted := q.Check(d)
	if accepted && q.Sieve != nil && !passesSieve(q, d) || accepted && q.Matches(d) && !q.Prefilter()(d) {
		t.Fatalf("the query %q accepts %q, but its sieve does not", q.Args, d)
	}
	return accepted
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

// vary returns a name as someone might type or remember it.
func vary(rng *rand.Rand, name string) string {
	letters := []rune(name)
	for range pick(rng, 0, 0, 1, 1, 2) {
		at, other := rng.IntN(len(letters)), pick(rng, []rune("abcehkmsyzöл7 -/.'–")...)
		switch last := at == len(letters)-1; pick(rng, "insert", "replace", "delete", "swap", "head", "tail", "nickname") {
		case "insert":
			letters = slices.Insert(letters, at, other)
		case "replace":
			letters[at] = other
		case "delete":
			if !last {
				letters = slices.Delete(letters, at, at+1)
			}
		case "swap":
			if !last {
				letters[at], letters[at+1] = letters[at+1], letters[at]
			}
		case "head":
			letters = letters[:at+1]
		case "tail":
			letters = letters[at:]
		case "nickname":
			letters = []rune(pick(rng, append(index.Nicknames(name), name)...))
		}
	}
	return string(letters)
}

// sievedQueries returns a query of each kind that has a sieve, if the details are enough for it.
func sievedQueries(rng *rand.Rand, p matching.Probe, moreGiven ...string) map[string]*index.Query {
	queries := map[string]*index.Query{"match": demographics.Index{}.Fuzzy(p, 10), "exact match": demographics.Index{}.Exact(p, 10)}
	values := url.Values{"birthdate": {p.Birth}, "_fuzzy-match": {"true"}}
	for name, value := range map[string]string{"family": p.Family, "given": p.Given, "gender": p.Gender, "address-postalcode": p.Postcode} {
		if value != "" {
			values.Set(name, value)
		}
	}
	for _, given := range moreGiven {
		values.Add("given", given)
	}
	if search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker}); err == nil {
		queries["search"] = new(search.Query())
	}
	// These are the fields of query_args.go, which never change.
	args := index.Document{}.With(1, "duplicates").With(2, strings.ToLower(p.Family)).With(3, strings.ToLower(p.Given)).
		With(4, p.Gender[:min(1, len(p.Gender))]).With(5, strings.ReplaceAll(p.Birth, "-", "")).
		With(9, strings.ToLower(p.Postcode)).With(17, pick(rng, "", "1"))
	if q, err := demographics.DecodeQuery(args); err == nil {
		queries["create"] = q
	}
	return queries
}

func TestSievesLoseNoResult(t *testing.T) {
	matches := map[string]int{}
	genders, postcodes := []string{"male", "female", "other", "unknown"}, []string{"LS16AE", "ZZ993VZ", "DN185DW"}
	property.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		for range 10 {
			var names, families, givens []string
			for i := range pick(rng, 1, 1, 1, 2, 3) {
				family, given := vary(rng, pick(rng, calledFuzzily.families...)), []string{}
				for range pick(rng, 0, 1, 1, 1, 2, 2, 3) {
					given = append(given, vary(rng, pick(rng, calledFuzzily.given...)))
				}
				names = append(names, named([]string{"usual", "old", "nickname"}[i], family, given...))
				families, givens = append(families, family), append(givens, given...)
			}
			givens = append(givens, strings.Join(givens, "")+"e")
			p := resident{
				number: jane, names: strings.Join(names, ","), birth: "1980-01-01", gender: pick(rng, genders...), postcode: postcodes[0],
				security: pick(rng, "U", "U", "U", "R", "V"), pds: `{"history":{"gender":["male"],"address":[{"postalCode":"ZZ99 3VZ"}]}}`,
			}
			seed, err := demographics.ParseSeed([]byte(p.seed()))
			if err != nil {
				continue // a name of spaces
			}
			loaded, err := runLoad(newShelf(), seed)
			if err != nil {
				t.Fatal(err)
			}
			for range 12 {
				family, given := vary(rng, pick(rng, families...)), vary(rng, pick(rng, givens...))
				name := pick(rng, [][2]string{{family, given}, {family, given}, {given, family}, {family, ""}, {"", given}}...)
				probe := matching.Probe{
					Name: matching.Name{Family: name[0], Given: name[1]}, Birth: p.birth,
					Gender: pick(rng, "", p.gender, pick(rng, genders...)), Postcode: pick(rng, "", pick(rng, postcodes...)),
				}
				for kind, q := range sievedQueries(rng, probe, []string{pick(rng, givens...)}[:rng.IntN(2)]...) {
					if checkSieve(t, q, loaded.Mutation.Writes[0].Document) {
						matches[kind]++
					}
				}
			}
		}
	})
	if len(matches) != 4 {
		t.Errorf("some kinds of query matched nothing: %v", matches)
	}
}

// passesSieve reports whether a document's cached sketch and excerpt make it a candidate.
func passesSieve(q *index.Query, d index.Document) bool {
	excerpt := q.Profile.AppendExcerpt(nil, d)
	return q.Sieve.MayMatch(new(q.Profile.Sketch(d))) &&
		(len(excerpt) == 0 || q.Sieve.MayMatchExcerpt == nil || q.Sieve.MayMatchExcerpt(excerpt))
}

// crowdAndQueries returns the documents of people who share a birth date, and the duplicate checks of some of them.
func crowdAndQueries(t testing.TB) (documents []index.Document, queries []*index.Query) {
	for _, d := range documentsOf(t, people.PerBirthDate) {
		documents = append(documents, bornAtDefault(d))
	}
	g := people.New(11)
	for i := range 100 {
		p := g.Person(i * 20)
		probe := matching.Probe{Name: matching.Name{Family: p.Family, Given: p.Given[0]}, Gender: p.Gender, Birth: "1900-01-01"}
		queries = append(queries, demographics.Index{}.Fuzzy(probe, 10))
	}
	return documents, queries
}

func TestSievesRejectNearlyAllOthers(t *testing.T) {
	documents, queries := crowdAndQueries(t)
	wasted, read := 0, 0
	for _, q := range queries {
		for _, d := range documents {
			if q.Sieve.MayMatch(new(q.Profile.Sketch(d))) && !checkSieve(t, q, d) {
				wasted++
				if passesSieve(q, d) {
					read++
				}
			}
		}
	}
	report := fmt.Sprintf("%d searches among %d people test %d excerpts and read %d documents in vain",
		len(queries), len(documents), wasted, read)
	t.Log(report)
	if wasted > 5*len(queries) || read > len(queries)/4 {
		t.Error(report)
	}
}

func BenchmarkSketches(b *testing.B) {
	documents, queries := crowdAndQueries(b)
	sketches, sketch := make([]index.Sketch, len(documents)), demographics.Profile().Sketch
	sketchAll := func() {
		for i, d := range documents {
			sketches[i] = sketch(d)
		}
	}
	sketchAll()
	b.Run("make", func(b *testing.B) {
		for b.Loop() {
			sketchAll()
		}
	})
	b.Run("prefilter", func(b *testing.B) {
		for n := 0; b.Loop(); n++ {
			mayMatch := queries[n%len(queries)].Prefilter()
			for _, d := range documents {
				mayMatch(d)
			}
		}
	})
	b.Run("test", func(b *testing.B) {
		for n := 0; b.Loop(); n++ {
			mayMatch := queries[n%len(queries)].Sieve.MayMatch
			for i := range sketches {
				mayMatch(&sketches[i])
			}
		}
	})
}
