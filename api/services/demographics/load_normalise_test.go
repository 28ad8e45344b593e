package demographics_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/index"
	"vertebra/lab/property"
)

// TestLoadOthersForms checks the normalisation of Patients from other servers.
func TestLoadOthersForms(t *testing.T) {
	const system = `"system":"https://fhir.nhs.uk/Id/nhs-number"`
	for _, c := range []struct{ name, patient, path, want string }{
		{"an id of another server", `"id":"6f1b","identifier":[{` + system + `,"value":"999 000 0018"}]`, "[id,identifier.0.value]", `["9990000018","9990000018"]`},
		{"no id", `"identifier":[{"system":"http://mrn","value":"H1"},{` + system + `,"value":"9990000018"}]`, "identifier.#.value", `["9990000018","H1"]`},
		{"a number as in letters", `"id":"999 000 0018"`, "id", `"9990000018"`},
		{"an official name", `"id":"9990000018","name":[{"family":"B"},{"use":"official","family":"A"}]`, "name.#.use", `["usual"]`},
		{"a name of no use", `"id":"9990000018","name":[{"use":"nickname","family":"B"},{"family":"A"}]`, "name.#.use", `["nickname","usual"]`},
		{"a usual name stays", `"id":"9990000018","name":[{"use":"official","family":"B"},{"use":"usual","family":"A"}]`, "name.#.use", `["official","usual"]`},
		{"an address of no use", `"id":"9990000018","address":[{"use":"temp"},{"line":"1 High Street"}]`, "[address.#.use,address.1.line]", `[["temp","home"],["1 High Street"]]`},
		{"a name that ended", `"id":"9990000018","name":[{"use":"usual","family":"A","period":{"end":"2015"}},{"use":"usual","family":"B"}]`, "name.#.family", `["B"]`},
		{"a name that ended alone", `"id":"9990000018","name":[{"use":"usual","family":"A","period":{"end":"2015"}}]`, "name.#.family", `["A"]`},
		{"old addresses and numbers", `"id":"9990000018","address":[{"use":"old"}],"telecom":[{"use":"old","value":"1"},{"value":" 2 ","period":{"end":"2099-01-01"}}]`, "[address,telecom.#.value]", `[["2"]]`},
		{"an address that ended alone", `"id":"9990000018","address":[{"use":"home","period":{"end":"2015-01-01"}}]`, "address.#.use", `["home"]`},
		{"a death without a day", `"id":"9990000018","deceasedBoolean":true`, "[deceasedBoolean,extension.0.extension.0.valueCodeableConcept.coding.0.code]", `["1"]`},
		{"a long address line, and one that was two", `"id":"9990000018","address":[{"use":"home","line":["` + strings.Repeat("x", 150) + `","a\nb"]}]`, "address.0.line.#", `2`},
		{"a living person", `"id":"9990000018","deceasedBoolean":false`, "[deceasedBoolean,extension]", `[]`},
		{"a family name as a list", `"id":"9990000018","name":[{"use":"usual","family":["Hart","Lowe"],"given":"Amy"}]`, "[name.0.family,name.0.given]", `["Hart Lowe",["Amy"]]`},
		{"typed on a phone", `"id":"9990000018","name":[{"use":"usual","family":" O’Leary‐Mu\u0308ller ","given":["Anne  Marie"]}]`, "[name.0.family,name.0.given]", `["O'Leary-Müller",["Anne Marie"]]`},
		{"unknown fields", `"id":"9990000018","ward":7,"name":[{"family":"A","initials":"B"}]`, "[ward,name.0.initials,name.0.family]", `["A"]`},
		{"empty values", `"id":"9990000018","maritalStatus":{},"telecom":[{"value":""}],"extension":[{"url":"urn:a","valueString":""}]`, "[maritalStatus,telecom,extension]", `[]`},
		{"values of another type", `"id":"9990000018","active":"True","address":[{"city":["York"],"district":7}],"photo":{"size":"12"}`, "[active,address.0.city,address.0.district,photo]", `[true,"York","7",[{"size":12}]]`},
		{"codes in capitals", `"id":"9990000018","name":[{"use":"Official","family":"A"}],"telecom":[{"system":"PHONE ","value":"1"}]`, "[name.0.use,telecom.0.system]", `["usual","phone"]`},
		{"times without an offset", `"id":"9990000018","meta":{"lastUpdated":"2020-01-01T10:00:00"},"deceasedDateTime":"2019-07-01T00:30:00"`, "[meta.lastUpdated,deceasedDateTime]", `["2020-01-01T10:00:00+00:00","2019-07-01T00:30:00+01:00"]`},
		{"an instant without a time", `"id":"9990000018","meta":{"lastUpdated":"2020-07-01"}`, "meta.lastUpdated", `"2020-07-01T00:00:00+01:00"`},
		{"null, and a number as text", `"id":"9990000018","address":[{"use":"home","postalCode":null}],"multipleBirthInteger":"02","photo":[]`, "[address.0.postalCode,multipleBirthInteger,photo]", `[2]`},
	} {
		s := newShelf()
		seed, err := demographics.ParseSeedAt([]byte(`{"resourceType":"Patient",`+c.patient+`}`), noon())
		if err != nil {
			t.Errorf("%s: %s", c.name, diagnostics(err))
			continue
		}
		d, err := runLoad(s, seed)
		if err != nil || !s.apply(d.Mutation) {
			t.Fatal(err)
		}
		stored := s.Records[patientKey(jane)]
		if again, err := demographics.StoredDocument(s, stored, noon()); err != nil || !bytes.Equal(again, s.Documents[patientKey(jane)]) {
			t.Errorf("%s: found by %q, and by %q once it is stored: %v", c.name, s.Documents[patientKey(jane)], again, err)
		}
		body := stored.Body
		if err := validate.JSON(schema.R4, body); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if got := gjson.GetBytes(body, c.path).Raw; got != c.want && c.path != "name.#.use" || c.path == "name.#.use" && !strings.HasSuffix(got, c.want[1:]) {
			t.Errorf("%s: %s, want %s: %s", c.name, got, c.want, body)
		}
	}
}

// TestLoadRefusesOthersForms checks that an uninterpretable field is named in the error.
func TestLoadRefusesOthersForms(t *testing.T) {
	for patient, want := range map[string]string{
		`"id":"6f1b","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000019"}]`:       "identifier/0/value",
		`"id":"9990000026","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000018"}]`: "identifier/0/value",
		`"id":"6f1b","identifier":[{"system":"http://mrn","value":"9990000018"}]`:                              "id",
		`"id":"9990000018","name":[{"text":"Amy Hart"}]`:                                                       "name/0/family",
		`"id":"9990000018","name":[{"family":7}]`:                                                              "name/0/family",
		`"id":"9990000018","name":[{"family":"A","given":[7]}]`:                                                "name/0/given",
		`"id":"9990000018","address":[{"postalCode":["LS1 6AE"]}]`:                                             "address/0/postalCode",
		`"id":"9990000018","telecom":[{"value":7}]`:                                                            "telecom/0/value",
		`"id":"9990000018","multipleBirthInteger":"n/a"`:                                                       "multipleBirthInteger",
		`"id":"9990000018","deceasedBoolean":"yes"`:                                                            "deceasedBoolean",
		`"id":"9990000018","birthDate":"2099-01-01"`:                                                           "birthDate",
		`"id":"9990000018","birthDate":"1980-01-02","deceasedDateTime":"1980-01-01"`:                           "deceasedDateTime",
		`"id":"9990000018","deceasedDateTime":"9999-12-31T00:00:00Z"`:                                          "deceasedDateTime",
		`"id":"9990000018","deceasedBoolean":false,"deceasedDateTime":"1970-01-01"`:                            "deceasedBoolean",
		`"id":"9990000018","birthDate":"0000-01-01"`:                                                           "birthDate",
		`"id":"9990000018","telecom":[{"system":"pigeon","value":"7"}]`:                                        "telecom/0/system",
		`"id":"9990000018","address":[{"period":{"start":"01/02/2020"}}]`:                                      "address/0/period/start",
		`"id":"9990000018","communication":[{"preferred":true}]`:                                               "communication/0/language",
		`"id":"9990000018","name":[{"family":"A","given":["Si\ufffdn"]}]`:                                      "name/0/given/0",
		`"id":"9990000018","link":[{"type":"replaced-by","other":{"reference":"Patient/6f1b"}}]`:               "link/0/other",
	} {
		_, err := demographics.ParseSeedAt([]byte(`{"resourceType":"Patient",`+patient+`}`), noon())
		if got := diagnostics(err); !strings.Contains(got, "'"+want+"'") {
			t.Errorf("%s: %s, want %s", patient, got, want)
		}
	}
}

// TestLoadMergedByLink covers the forms of a replaced-by link.
func TestLoadMergedByLink(t *testing.T) {
	for other, want := range map[string]bool{
		`"type":"replaced-by","other":{"reference":"Patient/9990000026"}`:                              true,
		`"type":"replaced-by","other":{"reference":"https://a.example/Patient/9990000026/_history/2"}`: true,
		`"type":"replaced-by","other":{"identifier":{"value":"999 000 0026"}}`:                         true,
		`"type":"replaces","other":{"reference":"Patient/9990000026"}`:                                 false,
		`"type":"seealso","other":{"reference":"Patient/9990000026"}`:                                  false,
	} {
		seed, err := demographics.ParseSeed([]byte(`{"resourceType":"Patient","id":"9990000018","active":false,"link":[{` + other + `}]}`))
		if by, merges := seed.Merges(); err != nil || merges != want || merges && by != jayne {
			t.Errorf("%s: merged into %q, %v", other, by, err)
		}
	}
}

// TestPunctuationVariants checks that all variants of apostrophes, hyphens and spaces match each other.
func TestPunctuationVariants(t *testing.T) {
	apostrophes, hyphens, blanks := []string{"'", "’", "‘", "ʼ", "´", "`"}, []string{"-", "‐", "‑", "–", "—"}, []string{" ", "\u00a0", "  "}
	spell := func(t *rapid.T, name string) string {
		return strings.NewReplacer("'", rapid.SampledFrom(apostrophes).Draw(t, "apostrophe"), "-", rapid.SampledFrom(hyphens).Draw(t, "hyphen"),
			" ", rapid.SampledFrom(blanks).Draw(t, "blank")).Replace(name)
	}
	property.Check(t, func(t *rapid.T) {
		name := rapid.SampledFrom([]string{"O'Leary", "Hart-Lowe", "van der Berg", "D'Arcy-O'Neill", "Ng", "Müller-St John"}).Draw(t, "name")
		stored, asked := spell(t, name), spell(t, name)
		if once := index.NormaliseInput(stored); index.NormaliseInput(once) != once || once != name {
			t.Fatalf("%q is stored as %q", stored, once)
		}
		s := newShelf()
		seed, err := demographics.ParseSeed([]byte(resident{number: jane, names: named("usual", stored, "Ann"), birth: "1980-01-01"}.seed()))
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		d, err := runLoad(s, seed)
		if err != nil || !s.apply(d.Mutation) {
			t.Fatal(err)
		}
		search, err := demographics.ParseSearch(map[string][]string{"family": {asked}, "birthdate": {"1980-01-01"}}, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		if found := s.find(search.Query()); len(found) != 1 || found[0].Score != 1 {
			t.Fatalf("%q is not found by %q: %v", stored, asked, found)
		}
	})
}

// TestEndedTemporaryAddress checks that an ended temporary address does not block a new one.
func TestEndedTemporaryAddress(t *testing.T) {
	for end, want := range map[string]string{"2020-02-01": "no issue: nil", "2099-02-01": "INVALID_UPDATE: Invalid update with error - multiple temp addresses cannot be added"} {
		s := newShelf()
		s.load(t, `{"resourceType":"Patient","id":"`+jane+`","address":[{"id":"10000001","use":"temp","text":"Holiday Home","period":{"start":"2020-01-01","end":"`+end+`"}}]}`)
		_, err := decidePatch(s, patchRequest(jane, 1, `{"op":"add","path":"/address/-","value":{"use":"temp","text":"Respite Care Address","line":["1 A St","","","Leeds"],"period":{"start":"2021-01-01","end":"2098-02-01"}}}`))
		if got := diagnostics(err); got != want {
			t.Errorf("one until %s: %s", end, got)
		}
	}
}
