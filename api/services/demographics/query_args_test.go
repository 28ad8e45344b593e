package demographics_test

import (
	"errors"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/index"
	"vertebra/lab/property"
)

// sameElsewhere checks that a decoded query has the same candidates, matches and scores as the original.
func sameElsewhere(t interface{ Fatalf(string, ...any) }, q index.Query, documents []index.Document) {
	if q.Name != demographics.QueryName || len(q.Args) > demographics.MaxQueryArgs {
		t.Fatalf("query %q with %d bytes of arguments", q.Name, len(q.Args))
	}
	there, err := demographics.DecodeQuery(q.Args)
	if err != nil {
		t.Fatalf("%v for %q", err, q.Args)
	}
	if there.Name != q.Name || there.Limit != q.Limit || there.Profile.Number != q.Profile.Number || !reflect.DeepEqual(there.Any, q.Any) {
		t.Fatalf("%q looks for %+v, %d of them; here for %+v, %d", q.Args, there.Any, there.Limit, q.Any, q.Limit)
	}
	for _, d := range documents {
		here, found := q.Check(d)
		if match, foundThere := there.Check(d); found != foundThere || match != here {
			t.Fatalf("%q: %v %v there, %v %v here", q.Args, match, foundThere, here, found)
		}
	}
}

// traced generates search parameters that match some of the documents.
func traced(t *rapid.T) url.Values {
	v := drawRequest(t).values()
	some := func(name string, of ...string) {
		// Add these rarely, because no generated patient matches them.
		if rapid.IntRange(0, 9).Draw(t, "with "+name) == 0 {
			v.Set(name, rapid.SampledFrom(of).Draw(t, name))
		}
	}
	if rapid.Bool().Draw(t, "fuzzy") {
		v.Set("family", rapid.SampledFrom([]string{"Smith", "Smyhte", "Jones-Hill", "阿"}).Draw(t, "fuzzy family"))
		v.Del("address-postalcode")
		v["given"] = rapid.SliceOfN(rapid.SampledFrom([]string{"Anne Marie", "Alan", "J"}), 1, 3).Draw(t, "fuzzy given")
		v.Set("_fuzzy-match", "true")
	}
	some("email", "a@example.com")
	some("managing-organization", "Z1")
	some("death-date", "ge2001-01-01", "le2002-01-01")
	some("_max-results", "1", "7")
	some("_exact-match", "true")
	return v
}

// TestSearchRoundTrip checks that any search survives encoding.
func TestSearchRoundTrip(t *testing.T) {
	documents := documentsOf(t, 60)
	property.Check(t, func(t *rapid.T) {
		var village []index.Document
		for _, number := range []string{jane, jayne, merged, retained, hidden, joseph, anne, moved} {
			village = append(village, documentOf(t, drawVillager(t, number).seed()))
		}
		search, err := demographics.ParseSearch(traced(t), access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		q := search.Query()
		sameElsewhere(t, q, append(village, documents...))
	})
}

// TestEveryParameterIsEncoded checks that each parameter still affects the result after decoding, which a random search
// without results would not show.
func TestEveryParameterIsEncoded(t *testing.T) {
	s := newShelf()
	s.load(t, resident{number: jane, names: named("usual", "Smith", "Jane", "Ann"), birth: "2010-10-22", postcode: "LS1 6AE",
		more: `,"deceasedDateTime":"2011-02-03","telecom":[{"system":"phone","value":"01"},{"system":"email","value":"j@example.com"}],"generalPractitioner":[{"identifier":{"value":"Y1"}}],"managingOrganization":{"identifier":{"value":"Z1"}}`,
		pds:  `{"history":{"name":[{"use":"usual","family":"Hume","given":["Casey"]}]}}`}.seed())
	const base = "family=Smith&birthdate=2010-10-22"
	finds := func(query string) int {
		values, _ := url.ParseQuery(query)
		search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(query, diagnostics(err))
		}
		there, err := demographics.DecodeQuery(search.Query().Args)
		if err != nil {
			t.Fatal(query, err)
		}
		sameElsewhere(t, search.Query(), []index.Document{s.Documents[patientKey(jane)]})
		return len(s.find(*there))
	}
	for _, c := range []struct{ right, wrong string }{
		{base, "family=Smythe&birthdate=2010-10-22"},
		{"family=Smith&birthdate=ge2010-10-22", "family=Smith&birthdate=ge2010-10-23"},
		{"family=Smith&birthdate=le2010-10-22", "family=Smith&birthdate=le2010-10-21"},
		{base + "&death-date=ge2011-02-03", base + "&death-date=ge2011-02-04"},
		{base + "&death-date=le2011-02-03", base + "&death-date=le2011-02-02"},
		{base + "&given=Jane&given=Ann", base + "&given=Ann&given=Jane"},
		{base + "&gender=female", base + "&gender=male"},
		{base + "&address-postalcode=LS16AE", base + "&address-postalcode=LS16AF"},
		{base + "&general-practitioner=Y1", base + "&general-practitioner=Y2"},
		{base + "&managing-organization=Z1", base + "&managing-organization=Z2"},
		{base + "&phone=01", base + "&phone=02"},
		{base + "&email=j@example.com", base + "&email=k@example.com"},
		{"family=Hume&birthdate=2010-10-22&_history=true", "family=Hume&birthdate=2010-10-22"},
		{"family=Smi*&birthdate=2010-10-22", "family=Smi*&birthdate=2010-10-22&_exact-match=true"},
		{"family=Smiht&given=Jane&birthdate=2010-10-22&_fuzzy-match=true", "family=Smiht&given=Jane&birthdate=2010-10-22"},
	} {
		if finds(c.right) != 1 || finds(c.wrong) != 0 {
			t.Errorf("%s finds %d, %s finds %d", c.right, finds(c.right), c.wrong, finds(c.wrong))
		}
	}
}

func documentOf(t *rapid.T, line string) index.Document {
	seed, err := demographics.ParseSeed([]byte(line))
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	d, err := runLoad(newShelf(), seed)
	if err != nil {
		t.Fatal(err)
	}
	return d.Mutation.Writes[0].Document
}

// TestDuplicateQueryRoundTrip checks that duplicate searches survive encoding.
func TestDuplicateQueryRoundTrip(t *testing.T) {
	s := newShelf()
	created, err := demographics.ParseCreate([]byte(newcomer), noon())
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	queries := []index.Query{created.DuplicateQuery()}
	for _, ignore := range []bool{false, true} {
		born, err := demographics.ParseBirth([]byte(birthBundle()), ignore, noon())
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		queries = append(queries, born.DuplicateQuery())
	}
	s.load(t, resident{number: jane, names: named("usual", "o'neill-šmith", "Zebedee"), birth: "1984-03-02", gender: "male", postcode: "ls16ae"}.seed())
	s.load(t, resident{number: jayne, names: named("usual", "O'Neill", "Zebedee"), birth: "1984-03-02", gender: "male", postcode: "ls16ae"}.seed())
	documents := documentsOf(t, 60)
	for _, d := range s.Documents {
		documents = append(documents, d)
	}
	if found := len(s.find(queries[0])); found != 1 {
		t.Errorf("%d found", found)
	}
	for _, q := range queries {
		sameElsewhere(t, q, documents)
	}
}

// TestLongestSearchFits checks that the largest valid search fits in MaxQueryArgs.
func TestLongestSearchFits(t *testing.T) {
	long := func(n int) string { return strings.Repeat("阿\u2028", n/2) + "阿" }
	values := url.Values{"birthdate": {"ge2000-01-01", "le2000-01-02"}, "death-date": {"ge2001-01-01", "le2001-01-02"}, "gender": {"male"},
		"_fuzzy-match": {"true"}, "_exact-match": {"true"}, "family": {long(33)}}
	for range 10 {
		values.Add("given", long(98))
	}
	for _, name := range []string{"address-postalcode", "general-practitioner", "managing-organization", "phone", "email"} {
		values.Set(name, long(98))
	}
	search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	q := search.Query()
	sameElsewhere(t, q, nil)
	if len(q.Args) < 2000 {
		t.Errorf("%d bytes: not the longest", len(q.Args))
	}
}

// TestBadQueriesAreRefused checks that unknown or corrupt arguments never decode to a different query.
func TestBadQueriesAreRefused(t *testing.T) {
	search, err := demographics.ParseSearch(url.Values{"family": {"Smith"}, "given": {"Alan"}, "birthdate": {"2000-01-01"}}, access.Caller{Mode: access.HealthcareWorker})
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	good := search.Query().Args
	text := string(good)
	// Extra, missing, repeated, reordered, unknown and oversized arguments.
	for words, args := range map[string]string{
		"none": "", "unknown field": text + "\x63\x01x", "repeated": text + "\x13\x0250", "longer": text + "x", "out of order": text + "\x02\x05jones",
		"another question": strings.Replace(text, "search", "sorted", 1), "no limit": strings.TrimSuffix(text, "\x13\x0250"),
		"limit 0": strings.Replace(text, "\x13\x0250", "\x13\x010", 1), "limit 51": strings.Replace(text, "\x13\x0250", "\x13\x0251", 1),
		"limit not a number": strings.Replace(text, "\x13\x0250", "\x13\x0250x", 1), "limit with a sign": strings.Replace(text, "\x13\x0250", "\x13\x03+50", 1),
		"no birth date":        strings.Replace(text, "\x05\x0820000101\x06\x0820000101", "", 1),
		"a switch not on":      strings.Replace(text, "\x13", "\x10\x010\x13", 1),
		"too many given names": strings.Replace(text, "\x03\x04alan", strings.Repeat("\x03\x04alan", 11), 1),
		"a long name":          strings.Replace(text, "\x02\x05smith", "\x02\x81\x01"+strings.Repeat("s", 129), 1),
	} {
		if q, err := demographics.DecodeQuery([]byte(args)); q != nil || !errors.Is(err, demographics.ErrBadQuery) || args == text {
			t.Errorf("%s: %v", words, err)
		}
	}
	if q, err := demographics.DecodeQuery([]byte(strings.Replace(text, "\x13\x0250", "\x13\x011", 1))); err != nil || q.Limit != 1 {
		t.Errorf("an older build's, with the search's own limit: %v", err)
	}
	for end := range good {
		if _, err := demographics.DecodeQuery(good[:end]); !errors.Is(err, demographics.ErrBadQuery) {
			t.Errorf("cut at %d: %v", end, err)
		}
	}
}

// FuzzDecodeQuery checks that arguments are rejected or round-trip exactly.
func FuzzDecodeQuery(f *testing.F) {
	for _, query := range []string{"family=Smith&birthdate=2000-01-01", "_fuzzy-match=true&family=Smith&given=Alan&birthdate=2000-01-01&phone=01"} {
		values, _ := url.ParseQuery(query)
		search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			f.Fatal(diagnostics(err))
		}
		f.Add(search.Query().Args)
	}
	documents := documentsOf(f, 24)
	f.Fuzz(func(t *testing.T, args []byte) {
		before := string(args)
		q, err := demographics.DecodeQuery(args)
		if string(args) != before || (q == nil) == (err == nil) {
			t.Fatal(err)
		}
		if q != nil {
			clear(args) // the query must not alias them
			if string(q.Args) != before {
				t.Fatal("the query changed with what it was made from")
			}
			sameElsewhere(t, *q, documents)
		}
	})
}
