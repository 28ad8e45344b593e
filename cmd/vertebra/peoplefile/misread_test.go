package peoplefile

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

func TestNamesThatResemblePlaceholders(t *testing.T) {
	t.Parallel()
	for names, want := range map[string]string{
		"Na,,Li": `["Na"]`, "Nan,Rose,Ogilvie": `["Nan","Rose"]`, "Ayse,Nil,Kaya": `["Ayse","Nil"]`, "Li,Na,Wang": `["Li","Na"]`,
		"NA,,LI": `["NA"]`, "nan,,ogilvie": `["nan"]`, "Na,,LI": `["Na"]`, "Jo,,Na": `["Jo"]`,
		"Jo,NA,Smith": `["Jo"]`, "Jo,NaN,Smith": `["Jo"]`, "Jo,nan,Smith": `["Jo"]`, "JO,NULL,SMITH": `["JO"]`, "Jo,N/A,Smith": `["Jo"]`,
		"Jo,None,Smith": `["Jo"]`,
	} {
		texts, faults, _, err := records(t, "NHS no,First name,Middle names,Surname,DOB\n9990000018,"+names+",1980-05-06\n", Options{})
		if err != nil || len(texts) != 1 || gjson.Get(texts[0], "name.0.given").Raw != want {
			t.Errorf("%s: %s, %q, %v; want %s", names, texts, faults, err, want)
		}
	}
}

// filler returns enough valid rows to move the next row beyond the sample that Open inspects.
func filler() string {
	const row = "9990000026,Bo,Filler,1970-01-01,\n"
	return strings.Repeat(row, sampleBytes/len(row)+1)
}

const datedHeader = "NHS no,First name,Surname,DOB,Date of death\n"

func TestTwoPatientsUnderOneNumber(t *testing.T) {
	t.Parallel()
	const first = datedHeader + "9990000018,Clare,Oddie,1981-05-06,\n"
	for second, want := range map[string]string{
		"Dennis,Parry,1949-12-30": "first name", "Iris,Oddie,1981-05-06": "first name", "Clare,Oddie,2004-02-01": "date of birth",
		",Parry,":                "surname",
		"Clare,Oddie,1981-05-06": "", "CLARE Ann,ODDIE,6 May 1981": "", "Clare,Married,1981-05-06": "", ",Oddie,1981-05-06": "",
	} {
		_, faults, _, err := records(t, first+"999 000 0018,"+second+",\n", Options{})
		got := strings.Join(faults, "")
		if err != nil || (want == "") != (got == "") || want != "" && !strings.HasPrefix(got, "3: line 2 has the same NHS number with a different "+want) {
			t.Errorf("%s: %q, %v; want %q", second, got, err, want)
		}
	}
	if _, faults, _, err := records(t, first+filler()+"9990000018,Dennis,Parry,1949-12-30,\n", Options{}); err != nil || len(faults) != 1 {
		t.Errorf("rows far apart: %q, %v", faults, err)
	}
}

func TestSixDigitDates(t *testing.T) {
	t.Parallel()
	row := func(birth, death string) string { return fmt.Sprintf("9990000018,Al,Rudd,%s,%s\n", birth, death) }
	for name, c := range map[string]struct {
		rows          string
		scan          bool
		rejected      int
		wantedWarning bool
	}{
		"serial numbers only":       {rows: row("10175", "")},
		"below":                     {rows: row("230475", "") + row("10175", ""), rejected: 1},
		"above":                     {rows: row("10175", "") + row("230475", ""), rejected: 1},
		"year first":                {rows: row("750423", "") + row("10423", ""), rejected: 1},
		"deaths":                    {rows: row("1920-01-01", "10199") + row("1920-01-01", "230499.0"), rejected: 1},
		"other column":              {rows: row("230420", "") + row("1920-01-01", "10199"), rejected: 1},
		"other column, unambiguous": {rows: row("27507", "") + row("1920-01-01", "230499")},
		"six digits, but no date":   {rows: row("999999", "") + row("10175", "")},
		"far below":                 {rows: filler() + row("230475", "") + row("10175", ""), rejected: 1},
		"far above, in a file":      {rows: row("10175", "") + filler() + row("230475", ""), scan: true, rejected: 1},
		"far above, in a stream":    {rows: row("10175", "") + filler() + row("230475", ""), wantedWarning: true},
	} {
		f, err := Open(strings.NewReader(datedHeader+c.rows), Options{})
		if err == nil && c.scan {
			err = f.Survey(strings.NewReader(datedHeader + c.rows))
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		rejected := 0
		for next := f.Split(f.Text); ; {
			record, err := next()
			if errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if strings.Contains(record.Fault, errLostZero.Error()) {
				rejected++
			}
		}
		if warned := strings.Contains(fmt.Sprint(f.Notes()), "six-digit dates"); rejected != c.rejected || warned != c.wantedWarning {
			t.Errorf("%s: %d rejected, notes %q", name, rejected, f.Notes())
		}
	}
}

// Each table has a good row, and then one that was once stored with wrong values.
func TestRowsThatWouldBeMisread(t *testing.T) {
	t.Parallel()
	const start = "NHS no,Surname,DOB,Address,Postcode,Deceased,Date of death\n9990000018,Oddie,1981-05-06,1 Row,LS1 1AA,N,\n"
	for rest, want := range map[string]string{
		"9990000026,Rudd,1950-01-01,Flat 2, 8 Row,LS1 1AA,,\n":    "3: it has more cells than the header",
		"9990000026,Rudd,1950-01-01,8 Row,LS1":                    "3: the file seems to be cut off",
		"99900":                                                   "3: the file seems to be cut off",
		"9990000026,R\ufffdd,1950-01-01,8 Row,LS1 1AA,,\n":        "3: Surname has lost a letter",
		"9990000026,Rudd,1950-01-01,8 Row,LS1 1AA,N,1970-01-01\n": "3: Deceased says no",
		"unknown,Street,1 May 1950,Road\n":                        "3: NHS no is not a valid",
		"NHS no,DOB,Surname\n9990000026,1950-01-01,Rudd\n":        "second header in line 3",
		"NHS no,Surname,DOB,Postcode\n9990000026,A,1950-01-01\n":  "second header in line 3",
		"NHS no;Surname;DOB\n9990000026;Rudd;1950-01-01\n":        "second header in line 3",
		"NHS NUMBER,Last name,Born,Address,Postcode,Dead,DOD,\n":  "",
		"Total: 1": "",
	} {
		texts, faults, _, err := records(t, start+rest, Options{})
		got := strings.Join(faults, "")
		if err != nil {
			got += err.Error()
		}
		if len(texts) != 1 || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: %d people, %q; want %q", rest, len(texts), got, want)
		}
	}
}
