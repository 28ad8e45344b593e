package peoplefile

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"vertebra/api/services/demographics"
	"vertebra/bench/people"
	"vertebra/lab/property"
)

// Synthetic patients are read identically from NDJSON, Bundles, arrays, pretty-printed JSON and gzip, and from tables
// for the fields that those support.
func TestEveryFormIsTheSamePeople(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		generator := people.New(rapid.Uint64().Draw(t, "seed"))
		var lines, entries, rows []string
		var plain []any
		first, count := rapid.IntRange(0, 100_000).Draw(t, "first"), rapid.IntRange(1, 8).Draw(t, "count")
		for i := range count {
			line := string(generator.Person(first + i).AppendLine(nil))
			resource := line
			if inner := gjson.Get(line, "resource"); inner.Exists() {
				resource = inner.Raw
			}
			lines, entries = append(lines, line), append(entries, `{"fullUrl":"urn:x","resource":`+resource+`}`)
			rows, plain = append(rows, resource), append(plain, reached(t, resource))
		}
		list, bundle := "["+strings.Join(lines, ",")+"]", `{"resourceType":"Bundle","type":"collection","entry":[`+strings.Join(entries, ",")+`]}`
		for name, form := range map[string]struct {
			input string
			want  []string
		}{
			"NDJSON": {strings.Join(lines, "\n"), lines}, "gzip": {gzipped(t, list), lines}, "a list": {list, lines}, "pretty": {indented(t, list), lines},
			"a Bundle": {bundle, rows}, "a pretty Bundle": {indented(t, bundle), rows},
		} {
			for i, text := range readPeople(t, form.input, len(form.want)) {
				if !reflect.DeepEqual(decoded(t, text), decoded(t, form.want[i])) {
					t.Fatalf("%s: person %d is %s", name, i, text)
				}
			}
		}
		for _, comma := range []rune{',', ';', '\t', '|'} {
			for i, text := range readPeople(t, tableOf(t, rows, comma, rapid.Bool().Draw(t, "Windows")), count) {
				if got := decoded(t, text); !reflect.DeepEqual(got, plain[i]) {
					t.Fatalf("a table cut by %q: person %d is\n%v\nwant\n%v", comma, i, got, plain[i])
				}
			}
		}
	})
}

// readPeople reads a file and validates each patient as a node would.
func readPeople(t *rapid.T, input string, count int) []string {
	texts, faults, _, err := records(t, input, Options{})
	if err != nil || len(faults) > 0 || len(texts) != count {
		t.Fatalf("%d of %d people, %q, %v", len(texts), count, faults, err)
	}
	for _, text := range texts {
		if _, err := demographics.ParseSeedAt([]byte(text), time.Now()); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
	}
	return texts
}

func decoded(t *rapid.T, text string) (v any) {
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func indented(t *rapid.T, text string) string {
	var b bytes.Buffer
	if err := json.Indent(&b, []byte(text), "", "\t"); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// cellsOf maps table columns to paths in a Patient.
var cellsOf = []struct{ column, path string }{
	{"NHS number", "id"}, {"Title", `name.#(use=="usual").prefix.0`}, {"Surname", `name.#(use=="usual").family`},
	{"Date of birth", "birthDate"}, {"Sex", "gender"}, {"Postcode", `address.#(use=="home").postalCode`},
	{"Phone", `telecom.#(use=="home")#|#(system=="phone").value`}, {"Mobile", `telecom.#(use=="mobile").value`}, {"Email", `telecom.#(system=="email").value`},
	{"Date of death", "deceasedDateTime"}, {"GP practice code", "generalPractitioner.0.identifier.value"}, {"Confidentiality", "meta.security.0.code"},
}

func tableOf(t *rapid.T, patients []string, comma rune, crlf bool) string {
	var b strings.Builder
	w := csv.NewWriter(&b)
	w.Comma, w.UseCRLF = comma, crlf
	row := []string{"First names", "Address"}
	for _, cell := range cellsOf {
		row = append(row, cell.column)
	}
	write := func() {
		if err := w.Write(row); err != nil {
			t.Fatal(err)
		}
	}
	write()
	for _, patient := range patients {
		row = []string{joined(patient, `name.#(use=="usual").given`, " "), joined(patient, `address.#(use=="home").line`, "\n")}
		for _, cell := range cellsOf {
			row = append(row, gjson.Get(patient, cell.path).String())
		}
		write()
	}
	w.Flush()
	return b.String()
}

func joined(patient, path, by string) string {
	var all []string
	for _, text := range gjson.Get(patient, path).Array() {
		all = append(all, text.String())
	}
	return strings.Join(all, by)
}

// reached returns the fields of a Patient that a table can represent.
func reached(t *rapid.T, resource string) any {
	p := patient{ResourceType: "Patient", ID: gjson.Get(resource, "id").String(), Gender: gjson.Get(resource, "gender").String(), BirthDate: gjson.Get(resource, "birthDate").String()}
	p.DeceasedDate, _, _ = strings.Cut(gjson.Get(resource, "deceasedDateTime").String(), "T")
	p.Identifier = []json.RawMessage{[]byte(`{"system":"` + nhsNumberSystem + `","value":"` + p.ID + `",` + verified + `}`)}
	p.Meta = &meta{[]security{{securitySystem, gjson.Get(resource, "meta.security.0.code").String()}}}
	read := func(path string, into any) {
		if v := gjson.Get(resource, path); v.Exists() {
			if err := json.Unmarshal([]byte(v.Raw), into); err != nil {
				t.Fatal(err)
			}
		}
	}
	p.Name = make([]name, 1)
	read(`name.#(use=="usual")`, &p.Name[0])
	p.Name[0].Suffix = nil
	if gjson.Get(resource, `address.#(use=="home")`).Exists() {
		p.Address = make([]address, 1)
		read(`address.#(use=="home")`, &p.Address[0])
	}
	for _, path := range []string{`telecom.#(use=="home")#|#(system=="phone")`, `telecom.#(use=="mobile")`, `telecom.#(system=="email")`} {
		var point telecom
		read(path, &point)
		if point.Value != "" {
			p.Telecom = append(p.Telecom, point)
		}
	}
	if code := gjson.Get(resource, "generalPractitioner.0.identifier.value").String(); code != "" {
		p.Practice = []practice{{"Organization", identifier{odsSystem, code}}}
	}
	text, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	return decoded(t, string(text))
}
