package demographics_test

import (
	"bytes"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/services/demographics"
	synthetic "vertebra/bench/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// seedOf returns synthetic person i as it is loaded.
func seedOf(t testing.TB, g *synthetic.Generator, i int) demographics.Seed {
	seed, err := demographics.ParseSeed(g.Person(i).AppendLine(nil))
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	return seed
}

// documentsOf returns the search documents of n synthetic people.
func documentsOf(t testing.TB, n int) []index.Document {
	g, s := synthetic.New(11), newShelf()
	var all []index.Document
	for i := range n {
		d, err := runLoad(s, seedOf(t, g, i))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, d.Mutation.Writes[0].Document)
	}
	return all
}

// TestDocumentSizes checks the sizes of documents and postings that DESIGN.md assumes.
func TestDocumentSizes(t *testing.T) {
	const n = 3000
	g, s := synthetic.New(11), newShelf()
	var document, postings, postingBytes int
	for i := range n {
		d, err := runLoad(s, seedOf(t, g, i))
		if err != nil {
			t.Fatal(err)
		}
		w := d.Mutation.Writes[0]
		if err := index.Document(w.Document).Check(); err != nil {
			t.Fatal(err)
		}
		document += len(w.Document)
		postings += len(w.Postings)
		for _, p := range w.Postings {
			postingBytes += len(p.Value)
		}
	}
	t.Logf("a person has %d bytes of document, %.1f postings, %d bytes in all", document/n, float64(postings)/n, postingBytes/n)
	if document/n > 220 || postings/n > 13 {
		t.Errorf("%d bytes and %d postings a person", document/n, postings/n)
	}
}

// TestPersonWrites covers live, superseded and invalidated patients.
func TestPersonWrites(t *testing.T) {
	body := []byte(`{"resourceType":"Patient","id":"9990000018","birthDate":"2010-10-22","name":[{"use":"usual","family":"Smith","given":["Jane"]}]}`)
	person := demographics.Person{Number: jane, Version: 4, Body: body}
	for _, c := range []struct {
		says     string
		change   func(*demographics.Person)
		of       string
		writes   int
		register uint64
	}{
		{"living", func(*demographics.Person) {}, jane, 1, 0},
		{"merged", func(p *demographics.Person) {
			p.Status = people.Status{State: people.Superseded, MergedInto: retained}
		}, retained, 1, 0},
		{"withdrawn", func(p *demographics.Person) { p.Status.State = people.Invalidated }, "", 1, 0},
		{"with history", func(p *demographics.Person) { p.Register.History.Gender = []string{"male"} }, jane, 2, 4},
		{"history emptied", func(p *demographics.Person) { p.RegisterBefore.Version = 3 }, jane, 2, 0},
	} {
		p := person
		c.change(&p)
		writes, err := demographics.PersonWrites(p)
		if err != nil || len(writes) != c.writes {
			t.Fatalf("%s: %d writes, %v", c.says, len(writes), err)
		}
		w := writes[0]
		of := ""
		for f, v := range index.Document(w.Document).All() {
			if f == 1 {
				of = v
			}
		}
		searched := slices.DeleteFunc(slices.Clone(w.Postings), func(p record.Posting) bool {
			return p.Field == people.FieldUnusual || p.Field == record.FieldConcealed
		})
		if unusual := len(searched) < len(w.Postings); unusual != (c.of != jane) {
			t.Errorf("%s: unusual is %v", c.says, unusual)
		}
		if of != c.of || (len(searched) == 0) != (c.of == "") || !w.KeepHistory || w.Version != 4 || w.Key.Table != record.Demographics {
			t.Errorf("%s: of %q, %d postings", c.says, of, len(w.Postings))
		}
		if len(writes) == 2 && (writes[1].Version != c.register || writes[1].Key.Table != record.Register) {
			t.Errorf("%s: register version %d", c.says, writes[1].Version)
		}
	}
}

// TestFoundAsBefore checks that a search document is reused exactly when it is unchanged, unless fields were added or
// removed.
func TestFoundAsBefore(t *testing.T) {
	const stored = `{"resourceType":"Patient","id":"9990000018","meta":{"versionId":"3","security":[{"code":"U"}]},` +
		`"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy","valueReference":{"identifier":{"value":"Y12345"}}}],` +
		`"name":[{"id":"n1","use":"usual","family":"Smith","given":["Jane","Ann"]},{"id":"n2","use":"old","family":"Jones"}],` +
		`"telecom":[{"id":"t1","system":"phone","value":"01632960587"}],"gender":"female","birthDate":"2010-10-22","multipleBirthInteger":1,` +
		`"address":[{"id":"a1","use":"home","line":["1 Trevelyan Square"],"postalCode":"LS1 6AE"}],` +
		`"generalPractitioner":[{"identifier":{"value":"Y12345"}}]}`
	former := demographics.Register{History: demographics.Values{Gender: []string{"male"}}}
	formerBytes, err := former.AppendBinary(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		was, is string // a substring of the body and its replacement
		shares  bool
	}{
		{"1 Trevelyan Square", "2 Trevelyan Square", true},
		{`"LS1 6AE"`, `"ls16ae"`, true},
		{`"multipleBirthInteger":1`, `"multipleBirthInteger":12`, true},
		{`"id":"t1"`, `"id":"t2"`, true},
		{`"LS1 6AE"`, `"LS1 6AF"`, false},
		{"Smith", "Smyth", false},
		{`"Ann"`, `"Anne"`, false},
		{`"use":"old"`, `"use":"nickname"`, false},
		{"01632960587", "01632960588", false},
		{`"female"`, `"male"`, false},
		{"2010-10-22", "2010-10-23", false},
		{`"code":"U"`, `"code":"R"`, false},
		{`{"value":"Y12345"}}}]`, `{"value":"Y12346"}}}]`, false},
		{`"generalPractitioner":[{"identifier":{"value":"Y12345"}}]`, `"generalPractitioner":[{"identifier":{"value":"Y12346"}}]`, false},
		{`,"generalPractitioner":[{"identifier":{"value":"Y12345"}}]`, ``, false},
		{`"birthDate"`, `"deceasedDateTime":"2026-10-22","birthDate"`, false},
	} {
		next := strings.Replace(strings.Replace(stored, `"versionId":"3"`, `"versionId":"4"`, 1), c.was, c.is, 1)
		for _, register := range []demographics.Register{{}, former} {
			before := demographics.Person{Number: jane, Version: 3, Body: []byte(stored), Register: register}
			writes, err := demographics.PersonWrites(before)
			if err != nil {
				t.Fatal(err)
			}
			after := demographics.Person{Number: jane, Version: 4, Body: []byte(next), Register: register}
			after.Before = record.Record{Version: 3, Index: 7, SameDocument: 7, Attributes: writes[0].Attributes, Body: writes[0].Body}
			if !register.IsZero() {
				after.RegisterBefore = record.Record{Version: 3, Body: formerBytes}
			}
			expectShared(t, c.is, after, c.shares)
			if equal := bytes.Equal(demographics.PersonDocument(before), demographics.PersonDocument(after)); c.shares && !equal {
				t.Errorf("%s: shared, and another document", c.is)
			}
			for why, change := range map[string]func(*demographics.Person){
				"another register": func(p *demographics.Person) { p.Register.History.Gender = []string{"other"} },
				"merged": func(p *demographics.Person) {
					p.Status = people.Status{State: people.Superseded, MergedInto: retained}
				},
				"an older cluster":   func(p *demographics.Person) { p.Before.SameDocument = 0 },
				"nothing was stored": func(p *demographics.Person) { p.Before, p.RegisterBefore = record.Record{}, record.Record{} },
			} {
				other := after
				change(&other)
				expectShared(t, c.is+", "+why, other, false)
			}
		}
	}
}

func expectShared(t *testing.T, text string, p demographics.Person, shares bool) {
	t.Helper()
	writes, err := demographics.PersonWrites(p)
	if err != nil {
		t.Fatal(err)
	}
	w := writes[0]
	if shared := w.SameDocument == 7; shared != shares || shared == (len(w.Document) > 0) || shared == (len(w.Postings) > 0) {
		t.Errorf("%s: shares %d with %d bytes of document, want shared %v", text, w.SameDocument, len(w.Document), shares)
	}
}

// TestPostings pins the stored postings of one patient.
func TestPostings(t *testing.T) {
	s := town(t)
	want := []string{
		"1:smith|20101022", "2:jones|20101022", "2:hume|20101022", "3:sm|20101022|smith",
		"4:jo|20101022|jones", "4:hu|20101022|hume",
	}
	var got []string
	for _, p := range demographics.Profile().Postings(s.Documents[patientKey(jane)]) {
		if p.Field <= 4 {
			got = append(got, string('0'+byte(p.Field))+":"+strings.ReplaceAll(string(p.Value), "\x00", "|"))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("postings %q, want %q", got, want)
	}
}

func BenchmarkPersonWrites(b *testing.B) {
	g, s := synthetic.New(11), newShelf()
	persons := make([]demographics.Person, 512)
	for i := range persons {
		d, err := runLoad(s, seedOf(b, g, i))
		if err != nil {
			b.Fatal(err)
		}
		w := d.Mutation.Writes[0]
		persons[i] = demographics.Person{Number: fhir.Number(w.Key.Subject), Version: w.Version, Body: w.Body}
	}
	b.ReportAllocs()
	for i := range b.N {
		if _, err := demographics.PersonWrites(persons[i%len(persons)]); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkLoad measures the conversion of a line to a mutation.
func BenchmarkLoad(b *testing.B) {
	g, s := synthetic.New(11), newShelf()
	lines := make([][]byte, 512)
	for i := range lines {
		lines[i] = g.Person(i).AppendLine(nil)
	}
	b.ReportAllocs()
	for i := range b.N {
		seed, err := demographics.ParseSeed(lines[i%len(lines)])
		if err != nil {
			b.Fatal(err)
		}
		if _, err := runLoad(s, seed); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkReload changes an address line of an existing patient, as bench/peers does.
func BenchmarkReload(b *testing.B) {
	const line = `{"resourceType":"Patient","id":%q,"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%[1]q}],` +
		`"meta":{"security":[{"code":"U"}]},"name":[{"id":"n1","use":"usual","family":%q,"given":["Abigail"]}],"gender":"female",` +
		`"birthDate":"2014-04-02","address":[{"id":"a1","use":"home","line":["%d",%q],"postalCode":"RG29 0JP"}]}`
	g, s := synthetic.New(11), newShelf()
	lines := make([][]byte, 512)
	for i := range lines {
		person := g.Person(i)
		s.load(b, fmt.Sprintf(line, person.Number, person.Family, 1, strings.Repeat("x", 150)))
		lines[i] = fmt.Appendf(nil, line, person.Number, person.Family, 2, strings.Repeat("x", 150))
	}
	for key, rec := range s.Records {
		rec.SameDocument = 1
		s.Records[key] = rec
	}
	b.ReportAllocs()
	for i := range b.N {
		seed, err := demographics.ParseSeed(lines[i%len(lines)])
		if err != nil {
			b.Fatal(err)
		}
		d, err := runLoad(s, seed)
		if err != nil || d.Mutation.Writes[0].SameDocument == 0 {
			b.Fatal("made a search record anew", err)
		}
	}
}

func benchmarkCheck(b *testing.B, query string) {
	values, _ := url.ParseQuery(query)
	search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
	if err != nil {
		b.Fatal(err)
	}
	q, documents := search.Query(), documentsOf(b, 512)
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		q.Check(documents[i%len(documents)])
	}
}

// BenchmarkCheck uses a date range that every candidate matches, so that all of Check runs.
func BenchmarkCheck(b *testing.B) {
	benchmarkCheck(b, "family=Smith&given=Jane&birthdate=ge1900-01-01")
}
func BenchmarkCheckFuzzy(b *testing.B) {
	benchmarkCheck(b, "_fuzzy-match=true&family=Smith&given=Jane&birthdate=ge1900-01-01")
}

func BenchmarkParseSearch(b *testing.B) {
	values, _ := url.ParseQuery("family=Smith&given=Jane&gender=female&birthdate=eq2010-10-22&address-postalcode=LS16AE")
	b.ReportAllocs()
	for b.Loop() {
		search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			b.Fatal(err)
		}
		search.Query()
	}
}
