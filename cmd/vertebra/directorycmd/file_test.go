package directorycmd

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"vertebra/api/framework/directory"
)

const published = "B86016,CAFÉ ROW SURGERY,Y63,QWO,2 CANAL STREET,,,HALIFAX,,HX1 2AB,19740401,,A,B,02T,20130401,,01632960001,,,,0,,,,4,\r\n" +
	"Y09901,NIGHT DOCTORS,Y63,QWO,,,,,,HX1 9ZZ,19990101,20210930,C,B,,,,,,,,0,,,,2,\r\n"

func inputOf(text string) input {
	return input{content: strings.NewReader(text), size: int64(len(text))}
}

// read parses a file of practices, and returns the rows and all messages.
func read(text string, windows1252 bool) (rows []directory.Row, messages string) {
	format, _ := directory.FormatOf("EPRACCUR (1).csv")
	file, err := checkFile(inputOf(text), format, windows1252, func(line int64, reason string) {
		messages += fmt.Sprintf("%d: %s\n", line, reason)
	})
	if err == nil {
		err = file.batches(func(batch []directory.Row) error { rows = append(rows, batch...); return nil })
	}
	if err != nil {
		messages += err.Error()
	}
	return rows, messages
}

func edited(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(published) }

func TestResavedFilesLoadAlike(t *testing.T) {
	want := []directory.Row{{Organisation: directory.Details{
		Code: "B86016", Name: "CAFÉ ROW SURGERY", PrimaryRole: "RO177", OtherRole: "RO76", Lines: [3]string{"2 CANAL STREET"},
		Town: "HALIFAX", Postcode: "HX1 2AB", Telephone: "01632960001", Opened: "1974-04-01",
		Parent: directory.Relationship{Type: "RE4", Code: "02T", Joined: "2013-04-01"},
	}}, {Organisation: directory.Details{
		Code: "Y09901", Name: "NIGHT DOCTORS", PrimaryRole: "RO177", Postcode: "HX1 9ZZ", Opened: "1999-01-01",
		Closed: "2021-09-30", MarkedInactive: true,
	}}}
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(edited(",", "\t"))
	for name, text := range map[string]string{
		"published":         published,
		"quoted":            strings.TrimSuffix(`"`+edited(",", `","`, "\r\n", "\"\n\""), `"`),
		"newer edition":     edited(",4,", ",RO76|RO268,", ",A,", ",ACTIVE,", ",C,", ",INACTIVE,"),
		"BOM and CR":        "\ufeff" + edited("\r\n", "\r"),
		"semicolons":        "sep=;\n" + edited(",", ";") + ";;;\n\n",
		"UTF-16 with tabs":  wide,
		"Windows-1252":      edited("É", "\xc9"),
		"decomposed accent": edited("É", "E\u0301", " ROW", "\u00a0ROW\u200b"),
		"last column lost":  edited(",\r\n", "\r\n"),
		"columns added":     edited("\r\n", ",,\r\n"),
		"numbers":           edited("01632", "1632", "20210930", "20210930.0", ",4,", ",4.0,", "19740401", "1974-04-01"),
		"repeated":          published + published,
	} {
		if got, messages := read(text, true); !slices.Equal(got, want) || messages != "" {
			t.Errorf("%s: got %+v\n%s", name, got, messages)
		}
	}
}

func TestBadInputIsReported(t *testing.T) {
	for _, test := range []struct {
		text, message string
		rows          int
	}{
		{edited("19990101", "01/02/1999"), `2: the opening date "01/02/1999"`, 1},
		{edited("20210930", "20210931"), `2: the closing date "20210931"`, 1},
		{edited("Y09901", "5.00E+01"), `2: the code "5.00E+01"`, 1},
		{edited("02T", "2"), `1: the parent's code "2"`, 1},
		{edited("NIGHT ", "NIGHT,"), "2: the row has 28 columns", 1},
		{edited("ROW ", "ROW,"), "1: the row has 28 columns", 1},
		{edited("NIGHT", `"NIGHT`), "2: a quotation mark", 1},
		{edited("NIGHT", strings.Repeat("N", 200)), "longer than 200 bytes", 1},
		{edited("Y09901", "b86016"), "1: line 2 replaces it", 1},
		{edited("NIGHT", "\xc9"), "line 2 is not UTF-8", 0},
		{"PK\x03\x04", "ZIP archive", 0},
		{"B86099,B86016,O,20211001,\n", "no valid row of epraccur", 0},
	} {
		if rows, messages := read(test.text, false); len(rows) != test.rows || !strings.Contains(messages, test.message) {
			t.Errorf("got %d rows and %q, want %d and %q", len(rows), messages, test.rows, test.message)
		}
	}
}

// TestFilesAreStreamed measures the live heap while rows are sent, so it must not run in parallel with other tests.
func TestFilesAreStreamed(t *testing.T) {
	const count, bytesPerRow = 20_001, 150
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "R%05d,%s%s\n", i, strings.Repeat("N", 200), strings.Repeat(",", 25))
	}
	in, err := open("-", strings.NewReader(text.String()))
	if err != nil {
		t.Fatal(err)
	}
	defer in.close()
	text.Reset()
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before, sent := heap(), 0
	format, _ := directory.FormatOf("etr")
	file, err := checkFile(in, format, false, func(line int64, reason string) { t.Error(line, reason) })
	if err != nil {
		t.Fatal(err)
	}
	err = file.batches(func(batch []directory.Row) error {
		if sent += len(batch); sent == count/2 && heap()-before > count*bytesPerRow || len(batch) > directory.MaxLoadRows {
			return fmt.Errorf("%d bytes are in use, for a batch of %d rows", heap()-before, len(batch))
		}
		return nil
	})
	if err != nil || sent != count {
		t.Errorf("%d rows were sent: %v", sent, err)
	}
}

func TestOversizedFileIsNotRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etr.csv")
	if err := os.WriteFile(path, []byte("RZZ"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, maxFileBytes+1); err != nil {
		t.Fatal(err)
	}
	if _, err := open(path, nil); err == nil || !strings.Contains(err.Error(), "256 MiB") {
		t.Error(err)
	}
}

func TestReadSystems(t *testing.T) {
	const system = `{"asid":"200000000902","ods":"RR8"}`
	many := "[" + strings.Repeat(system+strings.Repeat(" ", 1<<20)+",", 5)
	for text, want := range map[string]string{
		system: "1 <nil>", "\ufeff [" + system + ",\n" + system + "]": "2 <nil>", "[]": "0 <nil>", many + system + "]": "6 <nil>",
		"": "the file is empty", "7": "line 1", "[" + system: "line 1", "[\n" + system + ",\n{\"asid\":7}]": "line 3",
		`[{"name":"x"}]`: "unknown field", system + system: "several JSON values", many + "{]": "system 6: invalid",
		`[{"ods":"` + strings.Repeat("R", maxSystemBytes) + `"}]`: "system 1 is larger than 4 MiB",
	} {
		count, err := readSystems(inputOf(text), func(directory.System) error { return nil })
		if got := fmt.Sprint(count, " ", err); !strings.Contains(got, want) {
			t.Errorf("%.50q: %s, want %s", text, got, want)
		}
	}
}

func FuzzReadRows(f *testing.F) {
	f.Add(published)
	f.Add("sep=;\n" + edited(",", ";"))
	f.Fuzz(func(t *testing.T, text string) {
		rows, messages := read(text, true)
		if len(rows) == 0 && messages == "" {
			t.Error("nothing was loaded, and no reason was given")
		}
		seen := map[string]bool{}
		for _, row := range rows {
			if err := row.Validate(); err != nil || seen[row.Organisation.Code] {
				t.Errorf("%+v is repeated or invalid: %v", row, err)
			}
			seen[row.Organisation.Code] = true
		}
	})
}

func TestAFileOfTooManyPostcodesIsRejectedWhole(t *testing.T) {
	format, _ := directory.FormatOf("postcodes.csv")
	var text strings.Builder
	for i := range directory.MaxAreas {
		fmt.Fprintf(&text, "%c%d %d,53,-1\n", 'A'+i/1000, i/10%100, i%10)
	}
	for last, fits := range map[string]bool{"a1 1,54,-1\n": true, "ZE1,60,-1\n": false} {
		if _, err := checkFile(inputOf(text.String()+last), format, false, func(int64, string) {}); (err == nil) != fits {
			t.Errorf("with the last row %q: %v", last, err)
		}
	}
}
