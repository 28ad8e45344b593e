package demographics_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/bench/people"
	"vertebra/index"
	"vertebra/lab/property"
)

// modelPatient is a patient in a model that shares no code with the search.
type modelPatient struct {
	number   string
	families []string // the current name, then former ones
	given    []string
	born     string   // or the month or year, if no more is known
	genders  []string // current, then former
	places   []string // current, then former
	practice string
	phone    string
	state    string // U, R, or gone
}

func (v modelPatient) seed() string {
	p := resident{number: v.number, names: named("usual", v.families[0], v.given...), birth: v.born, gender: v.genders[0],
		postcode: v.places[0], security: "U"}
	if v.state == "R" {
		p.security = "R"
	}
	p.more = fmt.Sprintf(`,"generalPractitioner":[{"identifier":{"value":%q}}],"telecom":[{"system":"phone","value":%q}]`, v.practice, v.phone)
	var former []string
	for _, f := range v.families[1:] {
		former = append(former, named("usual", f, v.given...))
	}
	var places []string
	for _, place := range v.places[1:] {
		places = append(places, fmt.Sprintf(`{"postalCode":%q}`, place))
	}
	p.pds = fmt.Sprintf(`{"history":{"name":[%s],"address":[%s],"gender":[%s]},"invalidated":%v}`, strings.Join(former, ","),
		strings.Join(places, ","), quoted(v.genders[1:]), v.state == "gone")
	return p.seed()
}

func quoted(texts []string) string {
	var all []string
	for _, t := range texts {
		all = append(all, fmt.Sprintf("%q", t))
	}
	return strings.Join(all, ",")
}

// request is a search in the model.
type request struct {
	family, first, second, low, high, gender, place, practice, phone string
	history                                                          bool
}

func (r request) values() url.Values {
	v := url.Values{"family": {r.family}, "birthdate": {"ge" + r.low, "le" + r.high}}
	for name, text := range map[string]string{"gender": r.gender, "address-postalcode": r.place, "general-practitioner": r.practice, "phone": r.phone} {
		if text != "" {
			v.Set(name, text)
		}
	}
	for _, given := range []string{r.first, r.second} {
		if given != "" {
			v.Add("given", given)
		}
	}
	if r.history {
		v.Set("_history", "true")
	}
	return v
}

// matches is the reference implementation of a non-fuzzy search.
func (r request) matches(v modelPatient) bool {
	known := func(all []string) []string {
		if r.history {
			return all
		}
		return all[:1]
	}
	anyOf := func(all []string, pattern string) bool {
		return slices.ContainsFunc(all, func(s string) bool { return glob(strings.ToLower(pattern), strings.ToLower(s)) })
	}
	born := v.born + "-01-01"[min(len(v.born)-len("2000"), len("-01-01")):] // in a range a month or year is its first day
	switch {
	case v.state == "gone", born < r.low, born > r.high, !anyOf(known(v.families), r.family),
		r.gender != "" && !anyOf(known(v.genders), r.gender),
		r.place != "" && !anyOf(known(v.places), r.place),
		r.practice != "" && v.practice != r.practice,
		r.phone != "" && v.state != "R" && v.phone != r.phone,
		r.phone != "" && v.state == "R" && (r.low != r.high || strings.Contains(r.family, "*")),
		(r.place != "" || r.practice != "") && v.state == "R":
		return false
	}
	if r.first != "" && !glob(strings.ToLower(r.first), strings.ToLower(v.given[0])) {
		return false
	}
	rest := v.given
	if r.first != "" {
		rest = v.given[1:]
	}
	return r.second == "" || r.first == "" && glob(strings.ToLower(r.second), strings.ToLower(v.given[0])) || r.first != "" && anyOf(rest, r.second)
}

// glob is a naive backtracking wildcard matcher.
func glob(pattern, s string) bool {
	if pattern == "" {
		return s == ""
	}
	if pattern[0] == '*' {
		return glob(pattern[1:], s) || s != "" && glob(pattern, s[1:])
	}
	return s != "" && s[0] == pattern[0] && glob(pattern[1:], s[1:])
}

func drawVillager(t *rapid.T, number string) modelPatient {
	names := rapid.SampledFrom([]string{"Smith", "smyth", "Sm?th", "S?ith", "Smithson", "Jones", "O'Neill", "Sm"})
	given := rapid.SampledFrom([]string{"Alan", "Alan Michael", "Michael", "Ann"})
	places := rapid.SampledFrom([]string{"LS16AE", "LS16AF", "DN174AA"})
	return modelPatient{
		number: number, families: rapid.SliceOfN(names, 1, 3).Draw(t, "families"), given: rapid.SliceOfN(given, 1, 3).Draw(t, "given"),
		born:    rapid.SampledFrom([]string{"1999-12-31", "2000-01-01", "2000-06-15", "2001-01-01", "2000", "2000-06"}).Draw(t, "born"),
		genders: rapid.SliceOfN(rapid.SampledFrom([]string{"male", "female"}), 1, 2).Draw(t, "genders"),
		places:  rapid.SliceOfN(places, 1, 2).Draw(t, "places"), practice: rapid.SampledFrom([]string{"A1", "B2"}).Draw(t, "practice"),
		phone: rapid.SampledFrom([]string{"01", "02"}).Draw(t, "phone"), state: rapid.SampledFrom([]string{"U", "U", "U", "R", "gone"}).Draw(t, "state"),
	}
}

func drawRequest(t *rapid.T) request {
	maybe := func(of ...string) string { return rapid.SampledFrom(append(of, "", "")).Draw(t, of[0]) }
	r := request{
		family: rapid.SampledFrom([]string{"SMITH", "Smyth", "Sm*", "Sm*th", "smi*s*n", "Jo*s", "o'neill", "O'N*", "Sm**", "Sm*x", "S?*", "Sm?t*"}).Draw(t, "family"),
		low:    rapid.SampledFrom([]string{"1999-01-01", "2000-01-01", "2000-06-01", "2000-06-15"}).Draw(t, "low"),
		high:   rapid.SampledFrom([]string{"2000-06-15", "2001-12-31"}).Draw(t, "high"),
		gender: maybe("male", "female"), place: maybe("LS16AE", "LS1*", "LS16A*"), practice: maybe("A1"), phone: maybe("01"),
		first: maybe("alan", "Ala*", "Alan Michael", "Mic*"), history: rapid.Bool().Draw(t, "history"),
	}
	if r.first != "" {
		r.second = maybe("Michael", "An*")
	}
	return r
}

// TestSearchEqualsRule compares the search with the model. A score is 1 exactly if there is no wildcard.
func TestSearchEqualsRule(t *testing.T) {
	numbers := []string{jane, jayne, merged, retained, hidden, joseph, anne, moved}
	property.Check(t, func(t *rapid.T) {
		s, village := newShelf(), make([]modelPatient, len(numbers))
		for i, number := range numbers {
			village[i] = drawVillager(t, number)
			seed, err := demographics.ParseSeed([]byte(village[i].seed()))
			if err != nil {
				t.Fatal(diagnostics(err), village[i].seed())
			}
			d, err := runLoad(s, seed)
			if err != nil || !s.apply(d.Mutation) {
				t.Fatal(err)
			}
		}
		r := drawRequest(t)
		search, err := demographics.ParseSearch(r.values(), access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		q := search.Query()
		scores := map[string]float64{}
		for _, m := range s.find(q) {
			scores[m.Subject] = m.Score
		}
		wild := strings.Contains(r.values().Encode(), "%2A")
		for _, v := range village {
			got, found := scores[v.number]
			if want := r.matches(v); found != want {
				t.Fatalf("%+v\nfinds %+v: %v, want %v", r, v, found, want)
			}
			if found && (got <= 0 || got > 1 || (got == 1) == wild) {
				t.Fatalf("%+v scores %v for %+v", r, got, v)
			}
			heldNarrowly(t, r, q, s.Documents[patientKey(v.number)])
			if _, checked := q.Check(s.Documents[patientKey(v.number)]); checked && !q.Matches(s.Documents[patientKey(v.number)]) {
				t.Fatalf("%+v checks somebody who is no candidate: %+v", r, v)
			}
		}
	})
}

// TestSearchesArePlanned checks that postings alone serve every non-fuzzy search.
func TestSearchesArePlanned(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		r := drawRequest(t)
		search, err := demographics.ParseSearch(r.values(), access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		q := search.Query()
		if _, open := q.Plan(true); len(open) > 0 {
			t.Fatalf("no plan for %+v: %+v", r, open)
		}
	})
}

// TestFuzzyRecall distorts the names of synthetic patients, and counts how many are still found.
func TestFuzzyRecall(t *testing.T) {
	const n = 800
	g, s := people.New(23), newShelf()
	var living []people.Person
	for i := range n {
		p := g.Person(i)
		d, err := runLoad(s, seedOf(t, g, i))
		if err != nil || !s.apply(d.Mutation) {
			t.Fatal(err)
		}
		if p.Live {
			living = append(living, p)
		}
	}
	for _, c := range []struct {
		says    string
		distort func(people.Person) (family, given string)
		least   float64 // minimum recall
	}{
		{"nothing", func(p people.Person) (string, string) { return p.Family, p.Given[0] }, 1},
		{"transposed", func(p people.Person) (string, string) { return p.Given[0], p.Family }, 1},
		{"diacritics lost", func(p people.Person) (string, string) { return index.Fold(p.Family), index.Fold(p.Given[0]) }, 1},
		{"all given names in one", func(p people.Person) (string, string) { return p.Family, strings.Join(p.Given, " ") }, 1},
		{"an initial", func(p people.Person) (string, string) { return p.Family, string([]rune(p.Given[0])[:1]) }, 1},
		{"letters exchanged", func(p people.Person) (string, string) { return exchanged(p.Family, 2), p.Given[0] }, 0.97},
		{"first letters exchanged", func(p people.Person) (string, string) { return exchanged(p.Family, 0), p.Given[0] }, 0.95},
		{"a letter left out", func(p people.Person) (string, string) { return leftOut(p.Family), p.Given[0] }, 0.95},
		{"y for i, ph for f", func(p people.Person) (string, string) {
			return strings.NewReplacer("i", "y", "f", "ph").Replace(p.Family), p.Given[0]
		}, 0.97},
	} {
		found, asked := 0, 0
		for _, p := range living[:300] {
			if len([]rune(p.Family)) < 5 {
				continue // a typo turns a short name into another name
			}
			family, given := c.distort(p)
			asked++
			search, err := demographics.ParseSearch(url.Values{"_fuzzy-match": {"true"}, "family": {family}, "given": {given},
				"birthdate": {p.BirthDate}, "gender": {p.Gender}}, access.Caller{Mode: access.HealthcareWorker})
			if err != nil {
				t.Fatal(diagnostics(err))
			}
			if slices.ContainsFunc(s.find(search.Query()), func(m index.Match) bool { return m.Subject == string(p.Number) }) {
				found++
			}
		}
		share := float64(found) / float64(asked)
		t.Logf("%s: %d of %d", c.says, found, asked)
		if share < c.least {
			t.Errorf("%s: found %.3f, want %.3f", c.says, share, c.least)
		}
	}
}

// exchanged returns s with two adjacent letters swapped.
func exchanged(s string, at int) string {
	r := []rune(s)
	if at+1 >= len(r) {
		return s
	}
	r[at], r[at+1] = r[at+1], r[at]
	return string(r)
}

func leftOut(s string) string {
	r := []rune(s)
	return string(r[:2]) + string(r[3:])
}

// TestFuzzyPrecision checks that patients with dissimilar names do not match.
func TestFuzzyPrecision(t *testing.T) {
	const n = 2000
	documents := documentsOf(t, n)
	g := people.New(11)
	wrong, pairs := 0, 0
	for i := range 200 {
		p := g.Person(i)
		search, err := demographics.ParseSearch(url.Values{"_fuzzy-match": {"true"}, "family": {p.Family}, "given": {p.Given[0]},
			"birthdate": {"ge1900-01-01"}}, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		q := search.Query()
		for _, d := range documents {
			pairs++
			if m, ok := q.Check(d); ok && m.Subject != string(p.Number) {
				wrong++
			}
		}
	}
	t.Logf("%d of %d pairs, whatever their dates of birth", wrong, pairs)
	if wrong*10_000 > pairs*20 {
		t.Errorf("%d of %d pairs of people match by name alone", wrong, pairs)
	}
}

// FuzzParseSearch checks that any query yields an issue, or a search that can check any document.
func FuzzParseSearch(f *testing.F) {
	for _, query := range []string{
		"family=Smith&birthdate=eq2010-10-22", "family=Sm*t*&given=J*&birthdate=ge2010-01-01&birthdate=le2011-01-01&address-postalcode=LS1*",
		"_fuzzy-match=true&family=ATTS%C3%96N&given=Anne+Marie+J&birthdate=1960-07-14", "_max-results=50&_history=true&_exact-match=true",
		"family=%00%1f&given=%1f&birthdate=2000-01-01", "family=***&birthdate=2000-01-01", "_fuzzy-match=true&family=-&given=-&birthdate=ge1900-01-01", "_fuzzy-match=true&given=%CC%81&gender=male&address-postalcode=*&birthdate=2000-01-01",
	} {
		f.Add(query)
	}
	documents := documentsOf(f, 24)
	f.Fuzz(func(t *testing.T, query string) {
		values, err := url.ParseQuery(query)
		if err != nil {
			return
		}
		search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			if strings.HasPrefix(diagnostics(err), "no issue") {
				t.Fatal(err)
			}
			return
		}
		q := search.Query()
		if len(q.Any) == 0 || q.Limit < 1 || q.Limit > 2*demographics.MaxResults {
			t.Fatalf("a query of %d conjunctions and limit %d", len(q.Any), q.Limit)
		}
		sameElsewhere(t, q, documents)
		for _, d := range documents {
			heldNarrowly(t, query, q, d)
			if m, ok := q.Check(d); ok && (m.Score <= 0 || m.Score > 1 || m.Subject == "") {
				t.Fatalf("match %v", m.Score)
			}
		}
	})
}
