package importer

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/load"
	"vertebra/api/services/demographics"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/peoplefile"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// tableColumn is a column with its possible cells, and the path of its value in a Patient.
type tableColumn struct {
	name, path string
	cells      []string
}

// tableColumns begins with the two that every table has.
var tableColumns = []tableColumn{
	{"Surname", "name.0.family", []string{"Quarmby", "Sykes"}},
	{"Date of birth", "birthDate", []string{"1958-03-14"}},
	{"Sex", "gender", []string{"male", "female", ""}},
	{"First name", "name.0.given.0", []string{"Ada", "Ivo", ""}},
	{"Title", "name.0.prefix.0", []string{"Dr", "Rev", ""}},
	{"Address", "address.0.line.0", []string{"4 Fuller Fold", "9 Kirkgate", ""}},
	{"Postcode", "address.0.postalCode", []string{"LS21 3AA", "HG4 1PB", ""}},
	{"Mobile", `telecom.#(use=="mobile").value`, []string{"07700900123", "07700900456", ""}},
	{"Work phone", `telecom.#(use=="work").value`, []string{"01134960001", "01134960002", ""}},
	{"Email", `telecom.#(system=="email").value`, []string{"a@example.org", "b@example.org", ""}},
	{"GP practice code", "generalPractitioner.0.identifier.value", []string{"A83008", "B86001", ""}},
}

// modelTable is a table, with each patient's cells by the column's path.
type modelTable struct {
	text string
	rows map[string]map[string]string
}

func randomTable(rng *rand.Rand, numbers []string) modelTable {
	columns, table := slices.Clone(tableColumns[:2]), modelTable{"NHS number", map[string]map[string]string{}}
	for _, c := range tableColumns[2:] {
		if rng.IntN(3) == 0 {
			columns = append(columns, c)
		}
	}
	for _, c := range columns {
		table.text += "," + c.name
	}
	for _, number := range numbers {
		if rng.IntN(4) == 0 {
			continue
		}
		table.text, table.rows[number] = table.text+"\n"+number, map[string]string{}
		for _, c := range columns {
			cell := c.cells[max(0, rng.IntN(len(c.cells)+2)-2)] // mostly the first, so that tables often agree
			table.text, table.rows[number][c.path] = table.text+","+cell, cell
		}
	}
	table.text += "\n"
	return table
}

func (m modelTable) records(t *testing.T, offset int64) iter.Seq2[load.Record, error] {
	file, err := peoplefile.Open(strings.NewReader(m.text), peoplefile.Options{})
	check(t, err)
	return load.Scan(file.Text, load.Options{Split: file.Split, Prepare: file.Prepare}, offset)
}

// modelShard holds patients as a node would.
type modelShard struct{ *recordtest.FakeShard }

func (s modelShard) update(subject record.Subject, fn txn.Func) error {
	m, err := txn.Run(s, subject, fn)
	if err != nil {
		return err
	}
	return s.Apply(m)
}

func (s modelShard) patient(number string) record.Record {
	return s.Records[record.Key{Subject: record.Subject(number), Table: record.Demographics}]
}

func (s modelShard) load(t *testing.T, table modelTable) {
	for rec, err := range table.records(t, 0) {
		check(t, err)
		seed, err := demographics.ParseLine(rec.Text, time.Now(), demographics.LineOptions{})
		if err != nil {
			t.Fatalf("line %d: %s %v", rec.Line, rec.Fault, err)
		}
		check(t, seed.Store(s.update))
	}
}

func (s modelShard) patchGender(t *testing.T, number, gender string) {
	op := "add"
	if gjson.GetBytes(s.patient(number).Body, "gender").Exists() {
		op = "replace"
	}
	request := demographics.PatchRequest{
		Caller: access.Caller{Mode: access.HealthcareWorker}, Number: number, IfMatch: fhir.ETag(s.patient(number).Version),
		ContentType: "application/json-patch+json", Now: time.Now(), NewID: uuid.NewString,
		Body: fmt.Appendf(nil, `{"patches":[{"op":%q,"path":"/gender","value":%q}]}`, op, gender),
	}
	check(t, s.update(record.Subject(number), func(tx *txn.Tx) error {
		_, err := request.Rule(tx)
		return err
	}))
}

// modelPatient holds the values that a patient must have, and the rows whose repeat must have no effect.
type modelPatient struct {
	values map[string]string
	loaded []map[string]string
}

func (p *modelPatient) load(row map[string]string) {
	if slices.ContainsFunc(p.loaded, func(other map[string]string) bool { return maps.Equal(other, row) }) {
		return
	}
	p.loaded = slices.DeleteFunc(p.loaded, func(other map[string]string) bool {
		for path := range other {
			if value, stated := row[path]; stated && value != p.values[path] {
				return true
			}
		}
		return maps.EqualFunc(other, row, func(string, string) bool { return true }) // the same columns
	})
	const remembered = 8
	p.loaded = append(p.loaded[max(0, len(p.loaded)+1-remembered):], row)
	maps.Copy(p.values, row)
}

// Loads of tables with arbitrary columns, their repeats and PATCHes interleave. A field changes only when a new line or
// a PATCH states it, and an import of the same tables gives the patients that the loads alone give.
func TestTablesChangeOnlyWhatTheyState(t *testing.T) {
	for seed := range uint64(3) {
		rng, model := rand.New(rand.NewPCG(seed, 0)), map[string]*modelPatient{}
		var numbers []string
		for i := range 40 {
			numbers = append(numbers, string(people.New(1).Number(i)))
			model[numbers[i]] = &modelPatient{values: map[string]string{}}
		}
		patched, unpatched, o := modelShard{recordtest.New()}, modelShard{recordtest.New()}, testOptions(t, nil)
		var tables []modelTable
		for step := range 40 {
			table := randomTable(rng, numbers)
			if step > 0 && rng.IntN(2) == 0 {
				table = tables[max(0, len(tables)-1-rng.IntN(3))]
			}
			tables = append(tables, table)
			patched.load(t, table)
			unpatched.load(t, table)
			o.Inputs = append(o.Inputs, Input{
				Records: func(offset int64) iter.Seq2[load.Record, error] { return table.records(t, offset) },
			})
			for number, row := range table.rows {
				model[number].load(row)
			}
			for _, number := range numbers {
				p := model[number]
				if len(p.values) > 0 && rng.IntN(3) == 0 {
					p.values["gender"] = map[bool]string{true: "unknown", false: "male"}[p.values["gender"] == "male"]
					patched.patchGender(t, number, p.values["gender"])
				}
				for _, c := range tableColumns {
					if got := gjson.GetBytes(patched.patient(number).Body, c.path).Str; got != p.values[c.path] {
						t.Fatalf("seed %d, step %d: the %s of %s is %q, want %q, after\n%s",
							seed, step, c.name, number, got, p.values[c.path], table.text)
					}
				}
			}
		}

		summary, err := Run(t.Context(), o)
		if err != nil || summary.Bad != 0 || summary.People != int64(len(numbers)) {
			t.Fatalf("seed %d: %+v, %v", seed, summary.Counts, err)
		}
		readBackup(t, o, func(v *storage.View) {
			for key, want := range unpatched.Records {
				got, _, err := v.Get(key)
				check(t, err)
				if got.Version != want.Version || string(got.Body) != string(want.Body) {
					t.Errorf("seed %d: the import has %v as\n%q, the loads as\n%q", seed, key, got.Body, want.Body)
				}
			}
		})
	}
}
