package peoplefile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

// tableWith returns a table of one patient with further columns.
func tableWith(names, values string) string {
	return "NHS no,Surname,DOB," + names + "\n9990000018,Hart,1975-04-23," + values + "\n"
}

func TestAnUnusedStatusStopsTheLoad(t *testing.T) {
	for name, value := range map[string]string{
		"SENSITIVE_FLAG": "S", "S-Flag": "Y", "isRestricted": "1", "Confidential?": "Y", "Death Status": "1", "Alive": "N",
		"Died on": "2020-01-01", "Superseded by NHS number": "9990000026", "MERGED_TO": "9990000026", "Invalid Flag": "1",
		"Patient status": "Deceased", "Reason for Removal": "DEA",
	} {
		if _, err := Open(strings.NewReader(tableWith(name, value)), Options{}); !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("%s: %v", name, err)
		}
		for table, o := range map[string]Options{
			tableWith(name, value): {Columns: []string{name + "="}}, tableWith(name, "") + tableWith(name, "NULL"): {},
		} {
			if texts, _, _, err := records(t, table, o); len(texts) == 0 || err != nil {
				t.Errorf("%q: %v", table, err)
			}
		}
	}
	for _, name := range []string{"Emergency contact", "Diabetes flag", "Deadline", "Dietary restrictions", "Marital status"} {
		if _, _, _, err := records(t, tableWith(name, "Y"), Options{}); err != nil {
			t.Error(err)
		}
	}
	if _, _, _, err := records(t, tableWith("Ward", "A")+tableWith("Sensitive", "S"), Options{}); err == nil {
		t.Error("the status in a second export is lost")
	}
}

func TestAStatusBeyondTheSample(t *testing.T) {
	const row = "9990000018,Hart,1975-04-23,"
	empty := tableWith("Sensitive", "") + strings.Repeat(row+"\n", sampleBytes/len(row))
	if _, err := Open(strings.NewReader(empty), Options{}); err == nil {
		t.Error("a stream is accepted")
	}
	for table, stops := range map[string]bool{empty: false, empty + row + "S\n": true} {
		f, err := Open(strings.NewReader(table), Options{Rereadable: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Survey(strings.NewReader(table)); (err != nil) != stops {
			t.Errorf("got %v, want an error: %t", err, stops)
		}
	}
}

func TestFurtherColumns(t *testing.T) {
	const level, home = "meta.security.0.code", "address.0.[line,postalCode]"
	for _, c := range []struct{ names, values, flags, path, want string }{
		{"Flag", "S", "Flag=Confidentiality", level, "R"},
		{"Flag", "N", "Flag=Confidentiality", level, ""},
		{"Flag,Confidentiality", "y,U", "Flag=Confidentiality", level, "R"},
		{"Death status", "2", "Death status=Deceased", "deceasedBoolean", "true"},
		{"Address", `"2 Fold, York, yo17hh, UK"`, "", home, `[["2 Fold, York, UK"],"YO1 7HH"]`},
		{"Address 1,Address 2,Postcode", "2 Fold,YO1 7HH,", "", home, `[["2 Fold"],"YO1 7HH"]`},
		{"Address", "Flat B1 2nd floor", "", home, `[["Flat B1 2nd floor"]]`},
		{"Phone,Phone", "1,2", "", "telecom.#", "2"},
		{"Phone,Surname,Phone", "1,Kin,2", "", "[name.0.family,telecom.#]", `["Hart",1]`},
		{"Surname", "Own", "Surname=;Surname (column 4)=surname", "name.0.family", "Own"},
	} {
		o := Options{Columns: strings.FieldsFunc(c.flags, func(r rune) bool { return r == ';' })}
		texts, faults, _, err := records(t, tableWith(c.names, c.values), o)
		if len(texts) != 1 || gjson.Get(texts[0], c.path).String() != c.want {
			t.Errorf("%+v: %s, %s, %v", c, texts, faults, err)
		}
	}
	if _, faults, _, _ := records(t, tableWith("Forename", "NiccolÃ\u00a0"), Options{}); len(faults) != 1 {
		t.Error("a name that was encoded twice is accepted")
	}
}
