package demographics_test

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// keep stores a Patient without normalising it, as earlier releases did.
func (s *shelf) keep(t testing.TB, patient string) record.Record {
	t.Helper()
	body := []byte(`{"resourceType":"Patient","meta":{"versionId":"3"},"birthDate":"1975-06-07",` + patient + `}`)
	number := fhir.Number(gjson.GetBytes(body, "id").Str)
	writes, err := demographics.PersonWrites(demographics.Person{Number: number, Version: 3, Body: body})
	if err != nil || !s.apply(record.Mutation{Writes: writes}) {
		t.Fatal(err)
	}
	return s.Records[patientKey(string(number))]
}

// remake rebuilds all search documents, as a node does after an upgrade.
func (s *shelf) remake(t testing.TB) {
	t.Helper()
	for key, rec := range s.Records {
		if key.Table != record.Demographics {
			continue
		}
		d, err := demographics.StoredDocument(s, rec, noon())
		if err != nil {
			t.Fatal(err)
		}
		s.Documents[key] = d
	}
}

// TestFindWhatEarlierBuildsStored checks that unnormalised patients are indexed as if loaded today, and are read
// unchanged.
func TestFindWhatEarlierBuildsStored(t *testing.T) {
	for _, c := range []struct {
		name, patient string
		finds, misses []string
	}{
		{"a name that ended", `"name":[{"use":"usual","family":"Oldham","period":{"end":"2015-03-01"}},{"use":"usual","family":"Newsome"}]`,
			[]string{"family=Newsome", "family=Oldham&_history=true"}, []string{"family=Oldham"}},
		{"the last name that is known", `"name":[{"use":"usual","family":"Oldham","period":{"end":"2015-03-01"}}]`, []string{"family=Oldham"}, nil},
		{"an address that ended", `"name":[{"family":"Hart"}],"address":[{"use":"home","postalCode":"YO1 7HH"},{"use":"temp","postalCode":"LS1 6AE","period":{"end":"2025-05-31"}}]`,
			[]string{"family=Hart&address-postalcode=YO17HH", "family=Hart&address-postalcode=LS16AE&_history=true"}, []string{"family=Hart&address-postalcode=LS16AE"}},
		{"an old address", `"name":[{"family":"Hart"}],"address":[{"use":"old","postalCode":"LS1 6AE"}]`, []string{"family=Hart"}, []string{"family=Hart&address-postalcode=LS16AE"}},
		{"a postcode with another blank", "\"name\":[{\"family\":\"Hart\"}],\"address\":[{\"use\":\"home\",\"postalCode\":\"YO1\u00a07HH\"}]", []string{"family=Hart&address-postalcode=YO1 7HH"}, nil},
		{"a family name as a list", `"name":[{"family":["Hart","Lowe"],"given":"Amy"}]`, []string{"family=Hart Lowe&given=Amy"}, nil},
		{"a name as phones write it", `"name":[{"family":" O’Leary‐Mu` + "\u0308" + `ller"}]`, []string{"family=O'Leary-Müller"}, nil},
		{"a phone number from abroad", `"name":[{"family":"Hart"}],"telecom":[{"system":"phone","value":"+44 (0)7700 900-123"}]`, []string{"family=Hart&phone=07700900123"}, []string{"family=Hart&phone=07700900124"}},
	} {
		s := newShelf()
		before := s.keep(t, `"id":"`+jane+`",`+c.patient)
		s.remake(t)
		for query, want := range expect(c.finds, c.misses) {
			if got := s.count(t, query); got != want {
				t.Errorf("%s: %s finds %d, want %d", c.name, query, got, want)
			}
		}
		if after := s.Records[before.Key]; string(after.Body) != string(before.Body) {
			t.Errorf("%s: it is stored as %s now", c.name, after.Body)
		}
	}
}

// TestFindTheNumberThatReplaced checks that searches follow a stored replaced-by link.
func TestFindTheNumberThatReplaced(t *testing.T) {
	s := newShelf()
	s.keep(t, `"id":"`+jane+`","name":[{"family":"Mergeworth"}],"active":false,"link":[{"type":"replaced-by","other":{"reference":"Patient/`+jayne+`"}}]`)
	s.keep(t, `"id":"`+jayne+`","name":[{"family":"Mergeworth"}]`)
	s.remake(t)
	resp, err := s.trace(t, "family=Mergeworth&birthdate=1975-06-07", access.HealthcareWorker)
	if found := gjson.GetBytes(resp.Body, "entry.#.resource.id").Raw; err != nil || found != `["`+jayne+`"]` {
		t.Errorf("found are %s, %v", found, err)
	}
}

func expect(finds, misses []string) map[string]int {
	all := map[string]int{}
	for _, query := range finds {
		all[query] = 1
	}
	for _, query := range misses {
		all[query] = 0
	}
	return all
}

// count returns the number of search results, using the fixtures' birth date.
func (s *shelf) count(t testing.TB, query string) int {
	t.Helper()
	values, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	values.Set("birthdate", "1975-06-07")
	resp, err := s.trace(t, values.Encode(), access.HealthcareWorker)
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	return int(gjson.GetBytes(resp.Body, "total").Int())
}

// TestRepair checks that an unnormalised Patient gets exactly one new version.
func TestRepair(t *testing.T) {
	const identifier = `{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"` + jane + `"}`
	for _, c := range []struct{ patient, path, want string }{
		{`"active":true`, "identifier", `[` + identifier + `]`},
		{`"identifier":[{"system":"urn:pas","value":"H1"}]`, "identifier.#.value", `["` + jane + `","H1"]`},
		{`"name":[{"use":"official","family":"Pendle"}]`, "name.0.use", `"usual"`},
		{`"name":[{"use":"usual","family":"Pendle"}],"address":[{"postalCode":"LS1 6AE"}]`, "address.0.use", `"home"`},
		{`"deceasedBoolean":true`, "extension.0.extension.0.valueCodeableConcept.coding.0.code", `"1"`},
		{`"identifier":[` + identifier + `],"address":[{"use":"home"},{"use":"old"}],` +
			`"name":[{"use":"usual","family":" O’Leary","period":{"end":"2015-01-01"}},` +
			`{"use":"old","family":"Hart"}]`, "", ""},
	} {
		s := newShelf()
		before := s.keep(t, `"id":"`+jane+`",`+c.patient)
		if whole := demographics.IsNormalised(before); whole != (c.path == "") {
			t.Errorf("%s: whole %v", c.patient, whole)
		}
		for range 2 {
			m, err := runRepair(s, jane)
			if err != nil || !s.apply(m) {
				t.Fatal(err)
			}
		}
		after := s.Records[before.Key]
		if c.path == "" {
			if after.Version != before.Version {
				t.Errorf("%s is repaired: %s", c.patient, after.Body)
			}
			continue
		}
		if got := gjson.GetBytes(after.Body, c.path).Raw; got != c.want || after.Version != 4 || gjson.GetBytes(after.Body, "meta.versionId").Str != "4" {
			t.Errorf("%s: %s, want %s in version 4: %s", c.patient, got, c.want, after.Body)
		}
	}
}

// TestPhonesByTheirDigits checks that a phone number matches in any format, and matches no other number.
func TestPhonesByTheirDigits(t *testing.T) {
	for _, alike := range [][]string{
		{"07700900123", "07700 900 123", "+447700900123", "+44 (0)7700 900-123", "0044 7700 900123", "44 7700 900123", "(07700) 900.123", "7700900123", "tel:+44-7700-900123", "07700 900123 ext 12"},
		{"0161 496 0000", "+44 161 4960000", "01614960000"},
		{"+33 1 99 00 12 34", "0033199001234"},
		{"999", "999"},
	} {
		for _, recorded := range alike {
			s := newShelf()
			s.keep(t, `"id":"`+jane+`","name":[{"family":"Hart"}],"telecom":[{"system":"phone","value":"`+recorded+`"}]`)
			for _, asked := range alike {
				if s.count(t, "family=Hart&phone="+url.QueryEscape(asked)) != 1 {
					t.Errorf("%s is not found by %s", recorded, asked)
				}
			}
			if s.count(t, "family=Hart&phone=07700900999") != 0 {
				t.Errorf("%s is found by another", recorded)
			}
		}
	}
}

// TestSearchRecordsAreOnDisk pins the format of search documents. If it changes, set Profile.DocumentVersion to a new cluster
// version, so that stored documents are rebuilt, and update the checksum.
func TestSearchRecordsAreOnDisk(t *testing.T) {
	const made, sum = 19, "6babdf37026e3d7c"
	h := sha256.New()
	for _, patient := range []string{
		`"name":[{"use":"usual","family":"O’Leary","given":["Anne‐Marie","Zoë"]},{"use":"old","family":"van der Berg","given":["Ann"]}]`,
		`"name":[{"family":"Łukasz-Müller","given":["Þór  Æsa","J."]},{"use":"nickname","family":"Παππάς"}],"gender":"other"`,
		`"address":[{"use":"home","postalCode":"yo1 7hh"},{"use":"temp","postalCode":"ZZ99 3VZ"}],"deceasedDateTime":"2020-02"`,
		`"telecom":[{"system":"phone","value":"+44 7700 900123"},{"system":"email","value":"A.B@Example.com"}],"gender":"female"`,
		`"generalPractitioner":[{"identifier":{"value":"Y12345"}}],"managingOrganization":{"identifier":{"value":"X26"}},"meta":{"security":[{"code":"R"}]}`,
	} {
		d := demographics.PersonDocument(demographics.Person{Number: jane, Body: []byte(`{"birthDate":"1975-06-07",` + patient + `}`)})
		for f, value := range d.All() {
			fmt.Fprintf(h, "%d %q\n", f, value)
		}
		for _, p := range demographics.Profile().Postings(d) {
			fmt.Fprintf(h, "%d %q\n", p.Field, p.Value)
		}
	}
	if is := demographics.Profile().DocumentVersion; is != made || fmt.Sprintf("%x", h.Sum(nil)[:8]) != sum {
		t.Errorf("since cluster version %d search records are made as %x", is, h.Sum(nil)[:8])
	}
}

// FuzzStored checks that any stored Patient can be indexed, and that Repair is idempotent.
func FuzzStored(f *testing.F) {
	for _, patient := range []string{
		`{"name":[{"use":"official","family":["Hart","Lowe"],"period":{"end":"2015"}},{"given":"Amy"}],"deceasedBoolean":true}`,
		`{"address":[{"use":"old","postalCode":"LS1 6AE"},{"line":"1 High Street"}],"telecom":[{"system":"phone","value":"+44 (0)7700 900123"}]}`,
		`{"link":[{"type":"replaced-by","other":{"reference":"Patient/9990000026"}}],"birthDate":"1975-06-07","multipleBirthInteger":"2"}`,
	} {
		f.Add([]byte(patient))
	}
	f.Fuzz(func(t *testing.T, patient []byte) {
		tree, err := fhir.ParseJSON(patient)
		if err != nil || tree.Kind != fhir.KindObject || tree.Get("meta") != nil {
			return
		}
		tree.Set("meta", fhir.NewObject())
		s := newShelf()
		writes, err := demographics.PersonWrites(demographics.Person{Number: jane, Version: 1, Body: tree.JSON()})
		if err != nil || !s.apply(record.Mutation{Writes: writes}) {
			return
		}
		m, err := runRepair(s, jane)
		if err != nil || !s.apply(m) {
			t.Fatal(err)
		}
		rec := s.Records[patientKey(jane)]
		if !demographics.IsNormalised(rec) {
			t.Fatalf("it can be repaired again: %s", rec.Body)
		}
		d, err := demographics.StoredDocument(s, rec, noon())
		if err == nil {
			err = d.Check()
		}
		if err != nil {
			t.Fatalf("%v: %s", err, rec.Body)
		}
	})
}
