package demographics_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/services/demographics"
)

// loadLine loads a line about jane. It returns the diagnostics of a rejection, or "".
func (s *shelf) loadLine(t *testing.T, line string, o demographics.LineOptions) string {
	t.Helper()
	seed, err := demographics.ParseLine([]byte(line), noon(), o)
	if err != nil {
		return diagnostics(err)
	}
	checkLineEncoding(t, seed)
	d, err := runMerge(s, seed)
	if err != nil {
		return diagnostics(err)
	}
	if !s.apply(d.Mutation) {
		t.Fatal("the load conflicts")
	}
	return ""
}

func checkLineEncoding(t *testing.T, seed demographics.Seed) {
	t.Helper()
	decoded, err := demographics.DecodeSeed(seed.Append(nil), noon())
	if err != nil || fmt.Sprint(decoded) != fmt.Sprint(seed) {
		t.Fatalf("decoded %+v, %v; want %+v", decoded, err, seed)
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
		{"surname", `"name":[{"use":"usual","family":"Sykes"}]`, "name", "[#.family,0.prefix]", `[["Sykes","Hall"],["Mrs"]]`},
		{"gender", nothing, "gender", "@this", ""},
		{"street postcode", home(`"line":["4 Fold"],"postalCode":"LS213AA"`), "", "", ""},
		{"street", home(`"line":["4A Fold"]`), "address", "1.[line,postalCode]", `[["4A Fold","Otley"],"LS21 3AA"]`},
		{"street", home(`"line":["9 Row"],"postalCode":"YO1 7HH"`), "address", "1.[line,postalCode,period]", `[["9 Row"],"YO1 7HH"]`},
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

func TestARepeatedLineHasNoEffect(t *testing.T) {
	lines := map[rune]string{
		'F': janeWith(`"gender":"female","birthDate":"1958-03-14"`),
		'f': `{"resource":` + janeWith(`"birthDate": "1958-03-14", "gender": "female", "meta": {"versionId": "9"}`) + `}`,
		'M': janeWith(`"gender":"male","birthDate":"1958-03-14"`),
		'G': row("gender", `"gender":"female"`),
		'O': row("gender", `"gender":"other"`),
		'E': row("email", `"telecom":[{"system":"email","use":"home","value":"j@example.org"}]`),
	}
	// In a history, P patches the gender to male, S seeds that, and ! forces the next line.
	for history, want := range map[string]string{
		"FPF": "male", "FPf": "male", "FMF": "female", "FPMF": "female", "FP!F": "female", "FP!FPF": "male",
		"FGPG": "male", "FGOG": "female", "FGPEG": "male", "FGPF": "male", "FOF": "female", "FSF": "female", "SFPF": "male",
	} {
		s, force := newShelf(), false
		for _, step := range history {
			switch step {
			case '!':
				force = true
			case 'S':
				s.load(t, lines['M'])
			case 'P':
				version := s.Records[patientKey(jane)].Version
				request := patchRequest(jane, version, `{"op":"replace","path":"/gender","value":"male"}`)
				request.RequestID[1] = byte(version)
				d, err := decidePatch(s, request)
				if err != nil || !s.apply(d.Mutation) {
					t.Fatalf("%s: %v", history, err)
				}
			default:
				if rejection := s.loadLine(t, lines[step], demographics.LineOptions{Force: force}); rejection != "" {
					t.Fatalf("%s: %s", history, rejection)
				}
				force = false
			}
		}
		if got := s.janeHas("gender"); got != want {
			t.Errorf("%s: got %s, want %s", history, got, want)
		}
	}
}

func TestALineAboutAnotherPersonIsRejected(t *testing.T) {
	person := func(details string) string {
		words := strings.Split(strings.TrimPrefix(details, "!"), "/")
		return janeWith(fmt.Sprintf(`"name":[{"use":"usual","given":[%q],"family":%q}],"birthDate":%q`, words[0], words[1], words[2]))
	}
	const isla, harold = "Isla/Hepworth/2025-05-01", "Harold/Oldroyd/1941-06-02"
	for _, c := range []struct {
		// lines are forced if they begin with an exclamation mark. Only the last may be rejected.
		lines    []string
		rejected bool
	}{
		{[]string{isla, harold}, true},
		{[]string{isla, "Ella/Hepworth/2023-01-09"}, false},
		{[]string{isla, "ÍSLA/Sykes/2025-01-05"}, false},
		{[]string{isla, "Ella/Sykes/2025-05-01"}, false},
		{[]string{isla, "Ella/Sykes/2025"}, false},
		{[]string{isla, "/Oldroyd/1941-06-02"}, true},
		{[]string{"Baby Girl/Hepworth/2025-05-01", harold}, true},
		{[]string{"Unknown/Male/1950-01-01", harold}, false},
		{[]string{isla, "Ella/Sykes/2025-05-01", "Ella/Hall/2025-01-05", "Ivy/Hepworth/2025-02-02"}, false},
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
		if strings.Contains(rejection, "another name and date of birth") != c.rejected || !c.rejected && rejection != "" {
			t.Errorf("%q: got %q", c.lines, rejection)
		}
	}
}
