package demographics_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
)

// loadLine loads a line about jane. It returns the diagnostics of a rejection, or "".
func (s *shelf) loadLine(t *testing.T, line string, o demographics.LineOptions) string {
	t.Helper()
	seed, err := demographics.ParseLine([]byte(line), noon(), o)
	if err != nil {
		return diagnostics(err)
	}
	checkLineEncoding(t, line, seed)
	d, err := runMerge(s, seed)
	if err != nil {
		return diagnostics(err)
	}
	if !s.apply(d.Mutation) {
		t.Fatal("the load conflicts")
	}
	return ""
}

// checkLineEncoding checks that a seed survives its encoding, apart from what an import does not need.
func checkLineEncoding(t *testing.T, line string, seed demographics.Seed) {
	t.Helper()
	want := strings.NewReplacer("text:"+fmt.Sprint([]byte(line)), "text:[]", "mixed:true", "mixed:false").
		Replace(fmt.Sprintf("%+v", seed))
	decoded, err := demographics.DecodeSeed(seed.Append(nil), noon())
	if err != nil || fmt.Sprintf("%+v", decoded) != want {
		t.Fatalf("decoded %+v, %v; want %s", decoded, err, want)
	}
}

// patchJane applies patch operations to jane.
func (s *shelf) patchJane(t *testing.T, operations string) {
	t.Helper()
	version := s.Records[patientKey(jane)].Version
	request := patchRequest(jane, version, operations)
	request.RequestID[1] = byte(version)
	d, err := decidePatch(s, request)
	if err != nil || !s.apply(d.Mutation) {
		t.Fatalf("%s: %s", operations, diagnostics(err))
	}
}

func (s *shelf) janeHas(path string) string {
	return gjson.GetBytes(s.Records[patientKey(jane)].Body, path).String()
}

// janeWith returns a Patient with jane's number and the given JSON fields.
func janeWith(fields string) string {
	return `{"resourceType":"Patient","id":"` + jane + `",` + fields + `}`
}

// row returns a line that states some fields, separated by spaces.
func row(stated, fields string) string {
	return `{"resource":` + janeWith(fields) + `,"pds":{"fields":["` + strings.ReplaceAll(stated, " ", `","`) + `"]}}`
}

const wholeJane = `"meta":{"security":[{"code":"R"}]},"gender":"female","birthDate":"1958-03-14",
	"name":[{"id":"1","use":"usual","family":"Smith","given":["Jane","Mary"],"prefix":["Mrs"]},
		{"id":"2","use":"maiden","family":"Hall"}],
	"address":[{"id":"3","use":"temp","line":["Ward 4"]},
		{"id":"4","use":"home","line":["4 Fold","Otley"],"postalCode":"LS21 3AA","period":{"start":"2001-01-01"}}],
	"telecom":[{"id":"5","system":"phone","use":"home","value":"01134960001"},
		{"id":"6","system":"phone","use":"mobile","value":"07700 900123"}],
	"generalPractitioner":[{"id":"7","identifier":{"value":"A83008","period":{"start":"2001-01-01"}}}],
	"maritalStatus":{"text":"married"}`

func TestARowChangesOnlyItsFields(t *testing.T) {
	home := func(fields string) string { return `"address":[{"use":"home",` + fields + `}]` }
	given := func(names string) string { return `"name":[{"use":"usual","given":[` + names + `]}]` }
	mobile := func(n string) string { return `"telecom":[{"system":"phone","use":"mobile","value":"` + n + `"}]` }
	const nothing = `"active":true`
	for _, c := range []struct {
		stated, fields string
		// changes is the one top-level field that may change, and path selects the value that it must then have.
		changes, path, want string
	}{
		{"mobilePhone", mobile("07700900123"), "", "", ""},
		{"mobilePhone", mobile("07700900999"), "telecom", "#.value", `["01134960001","07700900999"]`},
		{"mobilePhone", nothing, "telecom", "#.id", `["5"]`},
		{"email workPhone suffix", nothing, "", "", ""},
		{"firstName", given(`"Jane"`), "", "", ""},
		{"firstName", given(`"Jayne"`), "name", "#.given", `[["Jayne","Mary"]]`},
		{"firstName", given(`"Mary"`), "name", "#.given", `[["Mary"]]`},
		{"firstName", given(`"Jane","Ann"`), "name", "#.given", `[["Jane","Ann"]]`},
		{"firstName middleNames", given(`"Jane"`), "name", "#.given", `[["Jane"]]`},
		{"middleNames", given(`"Ann"`), "name", "#.given", `[["Jane","Ann"]]`},
		{"surname", `"birthDate":"1958-03-14","name":[{"use":"usual","family":"Sykes"}]`,
			"name", "[#.family,0.prefix]", `[["Sykes","Hall"],["Mrs"]]`},
		{"gender", nothing, "gender", "@this", ""},
		{"street postcode", home(`"line":["4 Fold"],"postalCode":"LS213AA"`), "", "", ""},
		{"street", home(`"line":["4A Fold"]`), "address", "1.[line,postalCode]", `[["4A Fold","Otley"],"LS21 3AA"]`},
		{"street", home(`"line":["9 Row"],"postalCode":"YO1 7HH"`), "address", "1.[line,postalCode,period]", `[["9 Row"],"YO1 7HH"]`},
		{"street postcode", home(`"line":["4 Fold"]`), "address", "1.[line,postalCode]", `[["4 Fold","Otley"]]`},
		{"street postcode", home(`"line":["4 Fold, Otley"],"postalCode":"LS21 3AA"`), "", "", ""},
		{"street", home(`"line":["9 Row","Ripon"]`), "address", "1.line", `["9 Row","Ripon"]`},
		{"birthDate", nothing, "", "", ""},
		{"address", home(`"line":["4 Fold"]`), "address", "#.line", `[["Ward 4"],["4 Fold"]]`},
		{"postcode", home(`"line":["Leeds"],"postalCode":"LS21 3AB"`), "address", "1.[line,postalCode]", `[["4 Fold","Otley"],"LS21 3AB"]`},
		{"address postcode", nothing, "address", "#.id", `["3"]`},
		{"practice", `"generalPractitioner":[{"identifier":{"value":"A83008"}}]`, "", "", ""},
		{"practice", `"generalPractitioner":[{"identifier":{"value":"B86001"}}]`, "generalPractitioner", "#.identifier", `[{"value":"B86001"}]`},
		{"email", `"deceasedDateTime":"2024-05-02"`, "deceasedDateTime", "@this", "2024-05-02"},
	} {
		s := newShelf()
		s.load(t, janeWith(wholeJane))
		others := func() map[string]any {
			all := gjson.ParseBytes(s.Records[patientKey(jane)].Body).Value().(map[string]any)
			if c.changes != "" {
				delete(all["meta"].(map[string]any), "versionId")
			}
			delete(all, c.changes)
			return all
		}
		before := fmt.Sprint(others())
		if rejection := s.loadLine(t, row(c.stated, c.fields), demographics.LineOptions{}); rejection != "" {
			t.Fatalf("%s: %s", c.fields, rejection)
		}
		if after := fmt.Sprint(others()); after != before {
			t.Errorf("%s of %s changed\n%s to\n%s", c.stated, c.fields, before, after)
		}
		if got := s.janeHas(c.changes + "." + c.path); c.changes != "" && got != c.want {
			t.Errorf("%s of %s: got %s, want %s", c.stated, c.fields, got, c.want)
		}
	}
}

func TestALineChangesOnlyWhatItsSourceHasChanged(t *testing.T) {
	const email = `"telecom":[{"system":"email","use":"home","value":"j@example.org"}]`
	lines := map[rune]string{
		'F': janeWith(`"gender":"female","birthDate":"1958-03-14"`),
		'f': `{"resource":` + janeWith(`"birthDate": "1958-03-14", "gender": "female", "meta": {"versionId": "9"}`) + `}`,
		'W': janeWith(`"gender":"female","birthDate":"1958-03-14",` + email),
		'M': janeWith(`"gender":"male","birthDate":"1958-03-14"`),
		'G': row("gender", `"gender":"female"`),
		'O': row("gender", `"gender":"other"`),
		'E': row("email", email),
	}
	// In a history, P patches the gender to male, and S seeds that. ! forces the next line, and ~ loads it while the
	// cluster has nodes of release 0.10.
	for history, want := range map[string]string{
		"FPF": "male", "FPf": "male", "FMF": "female", "FPMF": "female", "FP!F": "female", "FP!FPF": "male",
		"FGPG": "male", "FGOG": "female", "FGPEG": "male", "FGPF": "male", "FOF": "female", "FSF": "female", "SFPF": "male",
		"FPW": "male", "FPG": "male", "FPO": "other", "FPWF": "male", "SGPW": "male",
		"~FP~F": "male", "~F~O~F": "female", "~FPF": "male", "~FPFW": "male", "~FPW": "female", "~F~GPGF": "male",
	} {
		s, o := newShelf(), demographics.LineOptions{}
		for _, step := range history {
			switch step {
			case '!':
				o.Force = true
			case '~':
				o.Mixed = true
			case 'S':
				s.load(t, lines['M'])
			case 'P':
				s.patchJane(t, `{"op":"replace","path":"/gender","value":"male"}`)
			default:
				if rejection := s.loadLine(t, lines[step], o); rejection != "" {
					t.Fatalf("%s: %s", history, rejection)
				}
				o = demographics.LineOptions{}
			}
		}
		if got := s.janeHas("gender"); got != want {
			t.Errorf("%s: got %s, want %s", history, got, want)
		}
	}
}

// Each update and each change at the source concerns another part of the patient, so every pair must keep both.
func TestAWholePatientKeepsTheUpdatesOfOtherParts(t *testing.T) {
	const pharmacy = `{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy",` +
		`"valueReference":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"FA512"}}}`
	replace := func(item, id, field, value string) string {
		return fmt.Sprintf(`{"op":"replace","path":"/%s/id","value":%q},`+
			`{"op":"replace","path":"/%[1]s/%[3]s","value":%[4]s}`,
			item, id, field, value)
	}
	updates := []struct{ operations, path, want string }{
		{replace("name/0", "1", "family", `"Sykes"`), "name.0.family", "Sykes"},
		{replace("address/1", "4", "postalCode", `"YO1 7HH"`), "address.1.postalCode", "YO1 7HH"},
		{replace("telecom/0", "5", "value", `"01134960002"`), "telecom.0.value", "01134960002"},
		{`{"op":"replace","path":"/birthDate","value":"1958-04-13"}`, "birthDate", "1958-04-13"},
		{`{"op":"add","path":"/extension/-","value":` + pharmacy + `}`,
			"extension.0.valueReference.identifier.value", "FA512"},
		{`{"op":"add","path":"/multipleBirthInteger","value":2}`, "multipleBirthInteger", "2"},
	}
	changes := []struct{ path, value string }{
		{"name.0.given.1", "May"}, {"name.1.family", "Hill"}, {"address.0.line.0", "Ward 5"},
		{"telecom.1.value", "07700900456"}, {"telecom.1.period.start", "2020-01-01"}, {"maritalStatus.text", "widowed"},
		{"generalPractitioner.0.identifier.value", "B86001"},
		{"generalPractitioner.0.identifier.period.start", "2002-02-02"},
		{"deceasedDateTime", "2024-05-02"}, {"meta.security.0.code", "R"},
	}
	first := janeWith(strings.Replace(wholeJane, `"R"`, `"U"`, 1))
	for _, u := range updates {
		for _, c := range changes {
			s := newShelf()
			s.loadLine(t, first, demographics.LineOptions{})
			s.patchJane(t, u.operations)
			rejection := s.loadLine(t, edited(t, first, c.path, `"`+c.value+`"`), demographics.LineOptions{})
			if rejection != "" || s.janeHas(u.path) != u.want || s.janeHas(c.path) != c.value {
				t.Errorf("an update of %s and a change of %s give %s %s", u.path, c.path, s.janeHas("@this"), rejection)
			}
		}
	}
}

func TestAnUnchangedStatusUndoesNoLaterOne(t *testing.T) {
	line := func(level, mobile string) string {
		return row("mobilePhone", `"meta":{"security":[{"code":"`+level+`"}]},"deceasedBoolean":false,`+
			`"telecom":[{"system":"phone","use":"mobile","value":"`+mobile+`"}]`)
	}
	s := newShelf()
	s.loadLine(t, line("U", "07700900123"), demographics.LineOptions{})
	for _, change := range []txn.Func{
		func(tx *txn.Tx) error {
			return demographics.RecordDeath(tx, s.Records[patientKey(jane)], "2024-05-02", noon())
		},
		func(tx *txn.Tx) error {
			return demographics.BackOffice{}.SetSecurity(tx, people.VeryRestricted, noon())
		},
	} {
		m, err := txn.Run(s, jane, change)
		if err != nil || !s.apply(m) {
			t.Fatal(err)
		}
	}
	for _, step := range []struct{ level, mobile, want string }{
		{"U", "07700900456", `["V","2024-05-02","07700900456"]`},
		{"U", "07700900789", `["V","2024-05-02","07700900789"]`},
		{"R", "07700900789", `["V","2024-05-02","07700900789"]`},
	} {
		rejection := s.loadLine(t, line(step.level, step.mobile), demographics.LineOptions{})
		if got := s.janeHas("[meta.security.0.code,deceasedDateTime,telecom.0.value]"); got != step.want {
			t.Errorf("got %s %s, want %s", got, rejection, step.want)
		}
	}
}

// Release 0.10 would take a load's event for an alert, and would not keep the memory of loads up to date.
func TestAMixedClusterGetsOnlyWhatItsOlderNodesRead(t *testing.T) {
	s := newShelf()
	for _, gender := range []string{"female", "male"} {
		seed, err := demographics.ParseLine([]byte(janeWith(`"gender":"`+gender+`"`)), noon(),
			demographics.LineOptions{Mixed: true})
		if err != nil {
			t.Fatal(err)
		}
		d, err := runMerge(s, seed)
		if err != nil || !s.apply(d.Mutation) {
			t.Fatal(err)
		}
		var written []string
		for _, w := range d.Mutation.Writes {
			written = append(written, w.Key.Rest)
		}
		if got := fmt.Sprintf("%q, %d events", written, len(d.Mutation.Events)); got != `["" "l"], 0 events` {
			t.Errorf("the load of a %s patient has %s", gender, got)
		}
	}
}

func TestALoadedPatientHasTheNumberAsFirstIdentifier(t *testing.T) {
	for _, fields := range []string{
		`"active":true`, `"identifier":[{"system":"urn:pas","value":"H1"}]`, `"identifier":[{"value":"` + jane + `"}]`,
		`"identifier":[{"system":"urn:pas","value":"H1"},{"system":"https://fhir.nhs.uk/Id/nhs-number"}]`,
	} {
		s := newShelf()
		s.load(t, janeWith(fields), janeWith(fields))
		want := `["https://fhir.nhs.uk/Id/nhs-number","` + jane + `","1"]`
		if got := s.janeHas("[identifier.0.system,identifier.0.value,meta.versionId]"); got != want {
			t.Errorf("%s: got %s", fields, got)
		}
	}
}

func TestALineAboutAnotherPersonIsRejected(t *testing.T) {
	person := func(details string) string {
		words := strings.Split(strings.TrimPrefix(details, "!"), "/")
		fields := fmt.Sprintf(`"name":[{"use":"usual","given":[%q],"family":%q}]`, words[0], words[1])
		if words[2] != "" {
			fields += fmt.Sprintf(`,"birthDate":%q`, words[2])
		}
		return janeWith(fields)
	}
	const isla, harold = "Isla/Hepworth/2025-05-01", "Harold/Oldroyd/1941-06-02"
	for _, c := range []struct {
		// lines are forced if they begin with an exclamation mark. Only the last may be rejected.
		lines    []string
		rejected bool
	}{
		{[]string{isla, harold}, true},
		{[]string{isla, "Ella/Hepworth/2023-01-09"}, true},
		{[]string{isla, "Thomas/Hepworth/"}, true},
		{[]string{isla, "/Hepworth/2023-01-09"}, true},
		{[]string{isla, "/Oldroyd/"}, true},
		{[]string{isla, "/Hepworth/"}, false},
		{[]string{isla, "/Hepworth/2025-01-05"}, false},
		{[]string{isla, "Isla/Sykes/"}, false},
		{[]string{isla, "Male/Unknown/1950-01-01"}, true},
		{[]string{"Delta/Kilo/1950-01-01", harold}, false},
		{[]string{"Baby/Hepworth/2025-05-01", isla}, false},
		{[]string{"Baby/Hepworth/2025-05-01", "Anna/Hepworth/1990-07-17"}, true},
		{[]string{isla, "ÍSLA/Sykes/2025-01-05"}, false},
		{[]string{isla, "Ella/Sykes/2025-05-01"}, false},
		{[]string{isla, "Ella/Sykes/2025"}, false},
		{[]string{isla, "/Oldroyd/1941-06-02"}, true},
		{[]string{"Baby Girl/Hepworth/2025-05-01", harold}, true},
		{[]string{"Unknown/Male/1950-01-01", harold}, false},
		{[]string{isla, "Ella/Sykes/2025-05-01", "Ella/Hall/2025-01-05", "Isla/Hepworth/2025-02-02"}, false},
		{[]string{harold, "!" + isla}, false},
		{[]string{harold, "!" + isla, harold}, true},
	} {
		s, rejection := newShelf(), ""
		for _, line := range c.lines {
			if rejection != "" {
				t.Fatalf("%q: %s", c.lines, rejection)
			}
			rejection = s.loadLine(t, person(line), demographics.LineOptions{Force: line[0] == '!'})
		}
		explained := strings.Contains(rejection, "another name and date of birth") ||
			strings.Contains(rejection, "identification")
		if explained != c.rejected || !c.rejected && rejection != "" {
			t.Errorf("%q: got %q", c.lines, rejection)
		}
	}
}
