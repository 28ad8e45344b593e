package batchtrace

import (
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding/unicode"

	"vertebra/api/matching"
)

const head = "MPTREQ_20261104093000,SPINE_MPTPHASE4_TRACE,20261104093000,"

func TestFileCodes(t *testing.T) {
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(head + "1\r\na,,Müller\r\n")
	for _, c := range []struct{ file, code string }{
		{head + "2\na\nb", "00"},
		{head + "0\n", "00"},
		{"\ufeff" + head + "2,,,\r\n\r\n\"a\nb\",\"x\"\"\"\r\n  \r\nb\r\n\r\n", "00"},
		{wide, "00"},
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
		{head + "1\n" + strings.Repeat(",\n", maxRows+1), "06"},
		{head + "3\na\nb\n a", "08"},
		{strings.Replace(head, ",20261104", ",20261304", 1) + "1\na", "09"},
	} {
		if s, err := surveyFile(strings.NewReader(c.file)); err != nil || s.Code != c.code {
			t.Errorf("%.100q: %+v, %v; want %s", c.file, s, err, c.code)
		}
	}
}

// TestAFileThatCannotBeReadHasNoCode: it is tried again, unless it cannot be unpacked.
func TestAFileThatCannotBeReadHasNoCode(t *testing.T) {
	away := errors.New("no leader")
	failing := func(err error) io.Reader {
		return io.MultiReader(strings.NewReader(head+"2\na\n\"b"), iotest.ErrReader(err))
	}
	if s, err := surveyFile(failing(away)); !errors.Is(err, away) {
		t.Error(s, err)
	}
	if s, err := surveyFile(failing(io.ErrUnexpectedEOF)); err != nil || s.Code != fileNoCSV {
		t.Error(s, err)
	}
}

func TestRowFaults(t *testing.T) {
	for row, want := range map[string]string{
		"a": "", "a,900 000 0009,,,, 9 ,19380409" + strings.Repeat(",", 16): "", "a,," + strings.Repeat("é", 100): "",
		" ,9000000009": "10", "a,," + strings.Repeat("é", 101): "11", "a,,,,,F": "12", "a,9000000008": "13", "a,,,,,,19380231": "13",
		"a,,,,,,1938-04-09": "13", "a,,,,,,,2020": "13", "a" + strings.Repeat(",", 23): "17",
	} {
		if _, got := parseRow(strings.Split(row, ",")); got != want {
			t.Errorf("%.60q: %q, want %q", row, got, want)
		}
	}
}

func TestStoredValuesAreNoFormulas(t *testing.T) {
	for value, want := range map[string]string{"=1+1": "'=1+1", " @SUM(A1)": "'@SUM(A1)", "-2+3": "'-2+3", "+cmd|x": "'+cmd|x", "+44 (0)113 496-0000": "+44 (0)113 496-0000", "Ó": "Ó"} {
		if got := inert(value); got != want {
			t.Errorf("%q is written %q", value, got)
		}
	}
}

// FuzzTraceFile: of a file that is answered every row is read, also by a turn that begins with it, and has a reply of 33 columns.
func FuzzTraceFile(f *testing.F) {
	f.Add([]byte(head + "3\r\nr1,9000000009,,,,,19790623\r\n\r\n\"r\n2\",,WHITAKER,NORA,,2,19550505\r\nr3"))
	f.Add([]byte("\ufeff" + head + "1\n,,,"))
	f.Fuzz(func(t *testing.T, file []byte) {
		s, err := surveyFile(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		whole, _ := openRows(bytes.NewReader(file), s.Offset)
		for i := range min(s.Rows, 100) {
			resumed, err := openRows(bytes.NewReader(file), whole.offset())
			if err != nil {
				t.Fatal(err)
			}
			want, _ := whole.next()
			row, err := resumed.next()
			if err != nil || !slices.Equal(row, want) {
				t.Fatalf("row %d: %q, %v; want %q", i, row, err, want)
			}
			_, fault := parseRow(row)
			out, _ := replyRow(row, fault, matching.Result{Outcome: matching.None})
			var reply bytes.Buffer
			appendRow(&reply, out...)
			if back, err := csv.NewReader(&reply).ReadAll(); err != nil || len(back) != 1 || len(back[0]) != outColumns {
				t.Fatalf("row %d is answered %q, %v", i, back, err)
			}
		}
	})
}
