package batchtrace

import (
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/text/encoding/unicode"

	"vertebra/api/framework/matching"
	"vertebra/api/framework/tabular"
)

const head = "MPTREQ_20261104093000,SPINE_MPTPHASE4_TRACE,20261104093000,"

const columnNames = "UNIQUE REFERENCE,NHS_NO,FAMILY_NAME,GIVEN_NAME,OTHER_GIVEN_NAME,GENDER,DATE_OF_BIRTH,POSTCODE,DATE_OF_DEATH," +
	"ADDRESS_LINE1,ADDRESS_LINE2,ADDRESS_LINE3,ADDRESS_LINE4,ADDRESS_LINE5,ADDRESS_DATE,GP_PRACTICE_CODE,GP_REGISTRATION_DATE," +
	"NHAIS_POSTING_ID,AS_AT_DATE,LOCAL_PATIENT_ID,INTERNAL_ID,TELEPHONE_NUMBER,MOBILE_NUMBER,EMAIL_ADDRESS"

var received = time.Date(2026, 11, 4, 9, 30, 1, 0, time.UTC)

func surveyOriginal(file io.Reader) (survey, error) {
	return surveyFile(file, originalWorkflow, received)
}

func TestFileCodesOfTheCurrentForm(t *testing.T) {
	for _, c := range []struct {
		file, code string
		rows       int
	}{
		{columnNames + "\na\n,,,\nb\n", "00", 2},
		{columnNames, "00", 0},
		{"unique_reference, Nhs No ,Surname,,\na", "00", 1},
		{"NHS_NO,UNIQUE REFERENCE\nx,a\nx,b", "00", 2},
		{"", "01", 0},
		{"a,9000000009\nb,9000000017", "01", 0}, // without the names, the first row would be lost
		{"UNIQUE REFERENCE,GENDER,Surname\na", "00", 1},
		{"UNIQUE REFERENCE,GENDER,Cyfenw\na", "01", 0},
		{"UNIQUE REFERENCE,NHS_NO,NHS_NO\na", "01", 0},
		{"UNIQUE REFERENCE,FAMILY_NAME,GIVEN_NAME\na\nUNIQUE REFERENCE,GIVEN_NAME,FAMILY_NAME\nb", "01", 0},
		{head + "1\na", "03", 0},
		{columnNames + strings.Repeat("\n,x", maxRows+1), "06", 0},
		{"NHS_NO,UNIQUE REFERENCE\nx,a\ny,a", "08", 0},
	} {
		s, err := surveyFile(strings.NewReader(c.file), currentWorkflow, received)
		if err != nil || s.Code != c.code || s.Rows != c.rows || s.Reference != "MPTREQ_20261104093001" {
			t.Errorf("%.100q: %+v, %v; want %s", c.file, s, err, c.code)
		}
	}
}

func TestTitlesAboveTheHeader(t *testing.T) {
	const row = "a,,Hart,Ida,,2,19750423"
	const table = columnNames + "\n" + row
	semicolons := strings.ReplaceAll(table, ",", ";")
	for _, c := range []struct{ workflow, file, code string }{
		{currentWorkflow, "Patients to trace\n" + table, "00"},
		{currentWorkflow, "Oak ward,,,\r\n,,,\r\nExported,20261104\r\n\r\n" + table, "00"},
		{currentWorkflow, "Oak ward, Leeds\n" + semicolons, "00"},
		{currentWorkflow, "sep=;\nOak ward\n" + semicolons, "00"},
		{currentWorkflow, "Oak ward\n" + strings.ReplaceAll(table, ",", "\t"), "00"},
		{currentWorkflow, "The \"Oak\" ward\n" + table, "00"},
		{currentWorkflow, strings.Repeat("Title\n", tabular.MaxTitles-1) + table, "00"},
		{currentWorkflow, strings.Repeat("Title\n", tabular.MaxTitles) + table, "01"},
		{currentWorkflow, "b,9000000009\n" + table, "01"}, // a person above the header would get no result
		{currentWorkflow, "b,,Quill,Ada,,2,19600101\n" + table, "01"},
		{currentWorkflow, "Oak ward\n" + head + "1\n" + row, "03"},
		{originalWorkflow, "Oak ward\n" + head + "1\n" + row, "00"},
		{originalWorkflow, "Oak ward\n" + head + "2\n" + row, "04"},
	} {
		s, err := surveyFile(strings.NewReader(c.file), c.workflow, received)
		if err != nil || s.Code != c.code {
			t.Errorf("%.80q: %+v, %v; want %s", c.file, s, err, c.code)
		}
		if s.Code != fileOK {
			continue
		}
		in, err := s.resume(strings.NewReader(c.file))
		if err != nil {
			t.Fatal(err)
		}
		if first, err := in.Next(); s.Rows != 1 || !slices.Equal(first.Cells, strings.Split(row, ",")) {
			t.Errorf("%.80q: %d rows, the first of which is %q, %v", c.file, s.Rows, first.Cells, err)
		}
	}
}

func TestFurtherColumnsDoNotChangeATrace(t *testing.T) {
	const names = "UNIQUE REFERENCE,NHS_NO,FAMILY_NAME,GIVEN_NAME,OTHER_GIVEN_NAME,GENDER,DATE_OF_BIRTH"
	const row = "a,,Hart,Ida,,2,19750423"
	for _, c := range []struct{ header, row, postcode string }{
		{names + ",POSTCODE,Remarks", row + ",LS1 4AP," + strings.Repeat("long ", 30), "LS1 4AP"},
		{names + ",POSTCODE,Ward", row + ",LS1 4AP,Oak", "LS1 4AP"},
		{names + ",Ward", row + ",Oak", ""},
		{names + ",PC", row + ",ls14ap", "LS1 4AP"},
		{"Ward," + names + ",POSTCODE", "Oak," + row + ",", ""},
		{columnNames + ",Ward", row + strings.Repeat(",", 18) + "Oak", ""},
		{"Unique reference,Notes,Forename,Patient Surname,Sex,DOB", "a,seen,Ida,Hart,2,19750423", ""},
	} {
		s, err := surveyFile(strings.NewReader(c.header+"\n"+c.row), currentWorkflow, received)
		got, fault := request{strings.Split(c.row, ","), s.Layout}.parse()
		want, _ := request{strings.Split(row+","+c.postcode, ","), currentLayout()}.parse()
		if s.Code != fileOK || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: file code %s, row code %s, %+v, %v", c.header, s.Code, fault, got, err)
		}
	}
}

func TestColumnsOfTheCurrentForm(t *testing.T) {
	names := strings.Split(columnNames, ",")
	backwards := slices.Clone(names)
	slices.Reverse(backwards)
	for _, header := range [][]string{names, backwards} {
		r := request{header, parseLayout(header)}
		for field, name := range fieldNames() {
			if got := r.field(field); strings.NewReplacer("_", "", " ", "").Replace(strings.ToLower(got)) != name {
				t.Errorf("%s is read from the column %s", name, got)
			}
		}
	}
	for row, want := range map[string]string{
		"a" + strings.Repeat(",", 23): "", "a" + strings.Repeat(",", 24): "17", "a,,,,,,,LS1 4AP": "",
		"a,,,,,,,,2020": "13", "a" + strings.Repeat(",", 16) + "20200101": "", "a" + strings.Repeat(",", 16) + "2020": "13",
	} {
		if _, got := (request{strings.Split(row, ","), currentLayout()}).parse(); got != want {
			t.Errorf("%q: %q, want %q", row, got, want)
		}
	}
}

func TestFileCodes(t *testing.T) {
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(head + "1\r\na,,Müller\r\n")
	for _, c := range []struct{ file, code string }{
		{head + "2\na\nb", "00"},
		{head + "0\n", "00"},
		{"\ufeff" + head + "2,,,\r\n\r\n\"a\nb\",\"x\"\"\"\r\n  \r\nb\r\n\r\n", "00"},
		{wide, "00"},
		{head + "2,,\n,,,,,\na,,,,,\n, ,,,,\nb,,,,,\n" + strings.Repeat(",,,,,\n", 1<<17), "00"},
		{strings.ReplaceAll(head+"2\ra,x\rb,y\r", ",", ";"), "00"},
		{columnNames + "\na", "02"},
		{head + "2\n,x\n,y", "00"}, // rows without a reference have a code of their own
		{"", "01"},
		{`{"resourceType":"Patient"}`, "01"},
		{"PK\x03\x04\x00,,,", "01"},
		{head + "1\na,,M\xfcller", "01"},
		{head + "1\na,\"open\n" + strings.Repeat("b\n", 1<<17), "01"},
		{head + "1\n" + strings.Repeat("a", 1<<17), "01"},
		{head[:20] + head[21:] + "1\na", "02"},
		{strings.Replace(head, "TRACE", "OTHER", 1) + "1\na", "03"},
		{head + "2\na", "04"},
		{head + "one\na", "04"},
		{head + "500001\na", "06"},
		{head + "1\n" + strings.Repeat(",x\n", maxRows+1), "06"},
		{head + "3\na\nb\n a", "08"},
		{strings.Replace(head, ",20261104", ",20261304", 1) + "1\na", "09"},
	} {
		if s, err := surveyOriginal(strings.NewReader(c.file)); err != nil || s.Code != c.code {
			t.Errorf("%.100q: %+v, %v; want %s", c.file, s, err, c.code)
		}
	}
}

// TestAFileThatCannotBeReadHasNoCode checks that read errors are retried, and decompression errors are not.
func TestAFileThatCannotBeReadHasNoCode(t *testing.T) {
	away := errors.New("no leader")
	failing := func(err error) io.Reader {
		return io.MultiReader(strings.NewReader(head+"2\na\n\"b"), iotest.ErrReader(err))
	}
	if s, err := surveyOriginal(failing(away)); !errors.Is(err, away) {
		t.Error(s, err)
	}
	if s, err := surveyOriginal(failing(io.ErrUnexpectedEOF)); err != nil || s.Code != fileNoCSV {
		t.Error(s, err)
	}
}

func TestRowFaults(t *testing.T) {
	for row, want := range map[string]string{
		"a": "", "a,900 000 0009,,,, 9 ,19380409" + strings.Repeat(",", 16): "", "a,," + strings.Repeat("é", 100): "",
		" ,9000000009": "10", "a,," + strings.Repeat("é", 101): "11", "a,,,,,F": "12", "a,9000000008": "13", "a,,,,,,19380231": "13",
		"a,,,,,,1938-04-09": "13", "a,,,,,,,2020": "13", "a" + strings.Repeat(",", 23): "17",
	} {
		if _, got := (request{row: strings.Split(row, ",")}).parse(); got != want {
			t.Errorf("%.60q: %q, want %q", row, got, want)
		}
	}
}

func TestStoredValuesAreNoFormulas(t *testing.T) {
	for value, want := range map[string]string{"=1+1": "'=1+1", " @SUM(A1)": "'@SUM(A1)", "-2+3": "'-2+3", "+cmd|x": "'+cmd|x", "+44 (0)113 496-0000": "+44 (0)113 496-0000", "Ó": "Ó"} {
		if got := escapeFormula(value); got != want {
			t.Errorf("%q is written %q", value, got)
		}
	}
}

// FuzzTraceFile checks that every counted row of an accepted file can be read, and gets a reply of the right width.
func FuzzTraceFile(f *testing.F) {
	f.Add([]byte(head+"3\r\nr1,9000000009,,,,,19790623\r\n\r\n\"r\n2\",,WHITAKER,NORA,,2,19550505\r\nr3"), false)
	f.Add([]byte("\ufeff"+head+"1\n,,,\n,x"), false)
	f.Add([]byte(columnNames+"\nr1,9000000009,,,,,19790623,LS1 4AP"), true)
	f.Add([]byte("Ward 4, \"Oak\"\n\nUNIQUE REFERENCE;NHS_NO\nr1;9000000009"), true)
	f.Fuzz(func(t *testing.T, file []byte, current bool) {
		workflow, columns := originalWorkflow, outColumns
		if current {
			workflow, columns = currentWorkflow, outColumns+1
		}
		s, err := surveyFile(bytes.NewReader(file), workflow, received)
		if err != nil {
			t.Fatal(err)
		}
		in, err := s.resume(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		for i := range s.Rows {
			row, err := in.Next()
			if err != nil {
				t.Fatalf("row %d: %v", i, err)
			}
			sent := request{row.Cells, s.Layout}
			_, fault := sent.parse()
			out, _ := sent.reply(fault, matching.Result{Outcome: matching.None}, received)
			var reply bytes.Buffer
			appendRow(&reply, out...)
			if back, err := csv.NewReader(&reply).ReadAll(); err != nil || len(back) != 1 || len(back[0]) != columns {
				t.Fatalf("the reply to row %d is %q, %v", i, back, err)
			}
		}
	})
}
