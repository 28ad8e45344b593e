package importer

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/api/load"
	"vertebra/api/services/demographics"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/peoplefile"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// tableColumn is a column with its possible cells, and the path of its value in a Patient.
type tableColumn struct {
	name, path string
	cells      []string
}

// tableColumns begins with the three that identify a patient. Every table has the first two.
var tableColumns = []tableColumn{
	{"Surname", "name.0.family", []string{"Quarmby", "Sykes", "Hall"}},
	{"Date of birth", "birthDate", []string{"1958-03-14", ""}},
	{"First name", "name.0.given.0", []string{"Ada", "Dolly", ""}},
	{"Sex", "gender", []string{"male", "female", ""}},
	{"Title", "name.0.prefix.0", []string{"Dr", "Rev", ""}},
	{"Address line 1", "address.0.line.0", []string{"4 Fuller Fold", "9 Kirkgate", ""}},
	{"Postcode", "address.0.postalCode", []string{"LS21 3AA", "HG4 1PB", ""}},
	{"Mobile", `telecom.#(use=="mobile").value`, []string{"07700900123", "07700900456", ""}},
	{"Work phone", `telecom.#(use=="work").value`, []string{"01134960001", "01134960002", ""}},
	{"Email", `telecom.#(system=="email").value`, []string{"a@example.org", "b@example.org", ""}},
	{"GP practice code", "generalPractitioner.0.identifier.value", []string{"A83008", "B86001", ""}},
}

// modelTable is a file, with the rows under each NHS number.
type modelTable struct {
	text string
	rows map[string][]modelRow
}

// randomRows returns up to three rows for a patient, of which the last may be her grandson's.
func randomRows(rng *rand.Rand, columns []tableColumn) (rows []modelRow) {
	for i := range max(0, rng.IntN(6)-2) + rng.IntN(2) {
		row := modelRow{}
		for _, c := range columns {
			row[c.name] = c.cells[max(0, rng.IntN(len(c.cells)+2)-2)] // mostly the first, so that files often agree
			isThis := func(other tableColumn) bool { return other.name == c.name }
			if i > 0 && slices.ContainsFunc(tableColumns[:3], isThis) {
				row[c.name] = rows[0][c.name]
			}
		}
		rows = append(rows, row)
	}
	if rng.IntN(5) > 0 || len(rows) > 0 && rows[0]["Date of birth"] == "" {
		return rows
	}
	grandson := modelRow{}
	for _, c := range columns {
		grandson[c.name] = c.cells[1%len(c.cells)]
	}
	grandson["Surname"], grandson["Date of birth"] = "Quarmby", "2016-09-30"
	if _, named := grandson["First name"]; named {
		grandson["First name"] = "Thomas"
		if len(rows) == 0 && rng.IntN(2) == 0 {
			grandson["Date of birth"] = ""
		}
	}
	return append(rows, grandson)
}

// randomTable returns a table with arbitrary columns or, if whole is set, FHIR lines that have them all.
func randomTable(rng *rand.Rand, numbers []string, whole bool) modelTable {
	isMissing := func(tableColumn) bool { return !whole && rng.IntN(2) == 0 }
	columns := slices.Concat(tableColumns[:2], slices.DeleteFunc(slices.Clone(tableColumns[2:]), isMissing))
	rows := map[string][]modelRow{}
	for _, number := range numbers {
		rows[number] = randomRows(rng, columns)
	}
	return tableOf(columns, numbers, rows, whole)
}

func tableOf(columns []tableColumn, numbers []string, rows map[string][]modelRow, whole bool) modelTable {
	var text strings.Builder
	if !whole {
		text.WriteString("NHS number")
		for _, c := range columns {
			text.WriteString("," + c.name)
		}
		text.WriteString("\n")
	}
	for i := range 5 { // a patient's rows are far apart
		for _, number := range numbers {
			switch {
			case i >= len(rows[number]):
			case whole:
				text.WriteString(patientOf(number, rows[number][i]) + "\n")
			default:
				text.WriteString(number)
				for _, c := range columns {
					text.WriteString("," + rows[number][i][c.name])
				}
				text.WriteString("\n")
			}
		}
	}
	return modelTable{text.String(), rows}
}

// patientOf returns a row as a FHIR Patient.
func patientOf(number string, row modelRow) string {
	patient := `{"resourceType":"Patient","id":"` + number + `"}`
	for _, c := range tableColumns {
		cell := row[c.name]
		switch {
		case cell == "":
		case c.name == "Email":
			patient, _ = sjson.Set(patient, "telecom.-1", modelRow{"system": "email", "value": cell})
		case strings.HasPrefix(c.path, "telecom"):
			use := strings.ToLower(strings.Fields(c.name)[0])
			patient, _ = sjson.Set(patient, "telecom.-1", modelRow{"system": "phone", "use": use, "value": cell})
		default:
			patient, _ = sjson.Set(patient, c.path, cell)
		}
	}
	return patient
}

func (m modelTable) records(t *testing.T, offset int64) iter.Seq2[load.Record, error] {
	file, err := peoplefile.Open(strings.NewReader(m.text), peoplefile.Options{})
	check(t, err)
	return load.Scan(file.Text, load.Options{Split: file.Split, Prepare: file.Prepare}, offset)
}

// modelShard holds patients as a node would.
type modelShard struct {
	*recordtest.FakeShard
	// copies has a subscriber's copy of each patient, which it reads again only when it is signalled.
	copies map[string]string
	// signals counts the signals.
	signals int
}

func newModelShard() *modelShard {
	return &modelShard{FakeShard: recordtest.New(), copies: map[string]string{}}
}

func (s *modelShard) update(subject record.Subject, fn txn.Func) error {
	m, err := txn.Run(s, subject, fn)
	if err != nil {
		return err
	}
	if err := s.Apply(m); err != nil {
		return err
	}
	for _, e := range m.Events {
		if e.Type == fact.RecordChange {
			s.copies[string(e.Subject)] = string(s.patient(string(e.Subject)).Body)
			s.signals++
		}
	}
	return nil
}

func (s *modelShard) patient(number string) record.Record {
	return s.Records[record.Key{Subject: record.Subject(number), Table: record.Demographics}]
}

// load loads a file, and returns how many lines are left out.
func (s *modelShard) load(t *testing.T, table modelTable) (leftOut int) {
	for rec, err := range table.records(t, 0) {
		check(t, err)
		seed, err := demographics.ParseLine(rec.Text, time.Now(), demographics.LineOptions{})
		if err == nil {
			err = seed.Store(s.update)
		}
		if _, rejected := errors.AsType[*fhir.Issue](err); rejected {
			leftOut++
			continue
		}
		check(t, err)
	}
	return leftOut
}

// patch gives a patient values that no file has, as a clinician, and returns them.
func (s *modelShard) patch(t *testing.T, rng *rand.Rand, number string) modelRow {
	stored := gjson.ParseBytes(s.patient(number).Body)
	put := func(list, query, fields string) string {
		for i, item := range stored.Get(list).Array() {
			if item.Get("use").Str == query {
				return fmt.Sprintf(`{"op":"replace","path":"/%s/%d","value":{"id":%q,%s}}`,
					list, i, item.Get("id").Str, fields)
			}
		}
		return fmt.Sprintf(`{"op":"add","path":"/%s/-","value":{%s}}`, list, fields)
	}
	serial := s.patient(number).Version
	mobile, street := fmt.Sprintf("077009008%02d", serial), fmt.Sprint(serial, " Stonegate")
	values := modelRow{"Mobile": mobile}
	operation := put("telecom", "mobile", `"system":"phone","use":"mobile","value":"`+mobile+`"`)
	switch rng.IntN(3) {
	case 0:
		values = modelRow{"Address line 1": street, "Postcode": "YO1 7HH"}
		operation = put("address", "home", `"use":"home","line":["`+street+`","","","York"],"postalCode":"YO1 7HH"`)
	case 1:
		values = modelRow{"Surname": "Lumb" + strings.Repeat("y", int(serial%9))}
		operation = fmt.Sprintf(`{"op":"replace","path":"/name/0/id","value":%q},`+
			`{"op":"replace","path":"/name/0/family","value":%q}`,
			stored.Get("name.0.id").Str, values["Surname"])
	}
	request := demographics.PatchRequest{
		Caller: access.Caller{Mode: access.HealthcareWorker}, Number: number, IfMatch: fhir.ETag(serial),
		ContentType: "application/json-patch+json", Now: time.Now(), NewID: uuid.NewString,
		Body: []byte(`{"patches":[` + operation + `]}`),
	}
	err := s.update(record.Subject(number), func(tx *txn.Tx) error {
		_, err := request.Rule(tx)
		return err
	})
	if err != nil {
		t.Fatalf("%s: %#v", operation, err)
	}
	return values
}

// Loads of files with arbitrary columns, their repeats and PATCHes interleave. The patients are those of the model, a
// subscriber keeps in step, and an import of the same files gives the patients that the loads alone give.
func TestLoadsAreThreeWayMerges(t *testing.T) {
	for seed := range uint64(testenv.Size(1, 12)) {
		rng, model, first := rand.New(rand.NewPCG(seed, 0)), map[string]*modelPatient{}, map[string][]modelRow{}
		var numbers []string
		for i := range 30 {
			number := string(people.New(1).Number(i))
			numbers, model[number] = append(numbers, number), newModelPatient()
			first[number] = []modelRow{{"Surname": "Quarmby", "Date of birth": "1958-03-14", "First name": "Ada"}}
		}
		patched, unpatched, o := newModelShard(), newModelShard(), testOptions(t, nil)
		table, leftOut := tableOf(tableColumns[:3], numbers, first, false), 0
		var tables []modelTable
		for step := range 40 {
			repeats := step > 0 && rng.IntN(3) == 0
			switch {
			case step == 0, repeats:
			case rng.IntN(4) == 0:
				table = tables[rng.IntN(len(tables))]
			default:
				table = randomTable(rng, numbers, rng.IntN(4) == 0)
			}
			tables = append(tables, table)
			signals, wasLeftOut := patched.signals, patched.load(t, table)
			if repeats && patched.signals != signals {
				t.Fatalf("seed %d, step %d: a repeat sends %d signals, after\n%s",
					seed, step, patched.signals-signals, table.text)
			}
			leftOut += wasLeftOut
			unpatched.load(t, table)
			loaded := table
			o.Inputs = append(o.Inputs, Input{
				Records: func(offset int64) iter.Seq2[load.Record, error] { return loaded.records(t, offset) },
			})

			for _, number := range numbers {
				p := model[number]
				p.load(table.rows[number])
				if step == 0 { // the subscriber reads each patient once
					patched.copies[number] = string(patched.patient(number).Body)
				}
				if rng.IntN(4) == 0 {
					for column, value := range patched.patch(t, rng, number) {
						p.set(column, value)
					}
				}
				stored := string(patched.patient(number).Body)
				for _, c := range tableColumns {
					if got := gjson.Get(stored, c.path).Str; got != p.values[c.name] {
						t.Fatalf("seed %d, step %d: the %s of %s is %q, want %q, after %v",
							seed, step, c.name, number, got, p.values[c.name], table.rows[number])
					}
				}
				if patched.copies[number] != stored {
					t.Fatalf("seed %d, step %d: the subscriber has\n%s, and a read\n%s",
						seed, step, patched.copies[number], stored)
				}
			}
		}
		if leftOut == 0 {
			t.Errorf("seed %d: no relative's line was left out", seed)
		}
		checkImport(t, o, unpatched)
	}
}

// checkImport runs an import, and compares its records with those of a shard.
func checkImport(t *testing.T, o Options, loaded *modelShard) {
	_, err := Run(t.Context(), o)
	check(t, err)
	readBackup(t, o, func(v *storage.View) {
		for key, want := range loaded.Records {
			got, _, err := v.Get(key)
			check(t, err)
			if got.Version != want.Version || string(got.Body) != string(want.Body) {
				t.Errorf("the import has %v as\n%q, the loads as\n%q", key, got.Body, want.Body)
			}
		}
	})
}

// No row with a nickname, a married name, one wrong detail or missing details is left out. Those of the other members
// of a household are, unless they share a birth date or a first name.
func TestGeneratedRowsAreLeftOutOnlyForAnotherPerson(t *testing.T) {
	generator, rng, count := people.New(5), rand.New(rand.NewPCG(5, 0)), testenv.Size(500, 10_000)
	rowOf := func(p people.Person) modelRow {
		return modelRow{"Surname": p.Family, "Date of birth": p.BirthDate, "First name": p.Given[0]}
	}
	flaws := []func(row, other modelRow){
		func(row, _ modelRow) { row["First name"] = []string{"Dolly", "Bud", "Sonny", "Bea"}[rng.IntN(4)] },
		func(row, _ modelRow) { row["Surname"] = "Married" },
		func(row, _ modelRow) { row["First name"], row["Surname"] = "Dolly", "Married" },
		func(row, _ modelRow) { row["Date of birth"] = "1907-11-29" },
		func(row, other modelRow) { row["First name"] = other["First name"] },
		func(row, _ modelRow) { row["Date of birth"] = "" },
		func(row, _ modelRow) { row["First name"] = "" },
		func(row, _ modelRow) { row["First name"], row["Date of birth"] = "", "" },
	}
	var numbers []string
	own, flawed, relatives := map[string][]modelRow{}, map[string][]modelRow{}, map[string][]modelRow{}
	for i := 0; len(numbers) < count; i++ {
		p, relative := generator.Person(i), generator.Person(i+1)
		related := p.Family == relative.Family && p.Postcode == relative.Postcode
		if !related || len(p.Given) == 0 || len(relative.Given) == 0 {
			continue
		}
		number, row := string(p.Number), rowOf(p)
		flaws[rng.IntN(len(flaws))](row, rowOf(relative))
		numbers = append(numbers, number)
		own[number], flawed[number] = []modelRow{rowOf(p)}, []modelRow{row}
		relatives[number] = []modelRow{rowOf(relative)}
	}
	leftOut := func(rows map[string][]modelRow) int {
		s := newModelShard()
		s.load(t, tableOf(tableColumns[:3], numbers, own, false))
		return s.load(t, tableOf(tableColumns[:3], numbers, rows, false))
	}
	if n := leftOut(flawed); n != 0 {
		t.Errorf("%d of %d rows with a flaw are left out", n, count)
	}
	n := leftOut(relatives)
	t.Logf("of %d rows with a relative's number, %d are left out", count, n)
	if n < count*90/100 {
		t.Errorf("only %d of %d rows with a relative's number are left out", n, count)
	}
}

func TestFilesKeepWhatTheyDoNotKnow(t *testing.T) {
	const number, ada = "9990000018", "9990000018,Quarmby,1958-03-14,"
	const header, lines = "NHS number,Surname,Date of birth,", `["Flat 2","4 Fold","Otley","West Yorkshire"]`
	for _, c := range []struct{ name, text, path, want string }{
		{"two lines of an address", header + "Address line 1,Address line 2,Postcode\n" + ada +
			"Flat 2,4 Fold,LS21 3AA",
			"address.0.line", lines},
		{"an empty postcode", header + "Address,Postcode\n" + ada + "Flat 2,", "address.0.line", lines},
		{"a town", header + "Address line 1,Town\n" + ada + "Flat 2,Otley", "address.0.line", `["Flat 2","Otley"]`},
		{"a restriction in an earlier row", header + "Confidentiality\n" + ada + "R\n" + ada,
			"meta.security.0.code", "R"},
		{"a death that a later row denies", header + "Deceased\n" + ada + "yes\n" + ada + "no", "meta.versionId", "1"},
		{"a married name that only the first row proves",
			header + "Sex\n" + number + ",Sykes,1958-03-14,male\n" + number + ",Sykes,,female",
			"[name.0.family,gender]", `["Sykes","female"]`},
		{"comments above the header", "# Exported: 2026-03-10\n# Columns: number, surname, sex\n" +
			header + "Sex\n" + ada + "male",
			"gender", "male"},
	} {
		s := newModelShard()
		s.load(t, modelTable{text: `{"resourceType":"Patient","id":"` + number + `","birthDate":"1958-03-14",` +
			`"name":[{"family":"Quarmby"}],"address":[{"line":` + lines + `,"postalCode":"LS21 3AA"}]}`})
		leftOut := s.load(t, modelTable{text: c.text + "\n"})
		if got := gjson.GetBytes(s.patient(number).Body, c.path).String(); got != c.want || leftOut != 0 {
			t.Errorf("%s: got %s with %d rows left out, want %s", c.name, got, leftOut, c.want)
		}
	}
}
