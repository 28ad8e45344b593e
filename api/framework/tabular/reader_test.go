package tabular

import (
	"encoding/csv"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"vertebra/api/framework/textlines"
)

func readRows(r *Reader) (rows []Row, err error) {
	for {
		row, err := r.Next()
		if err != nil {
			return rows, err
		}
		rows = append(rows, row)
	}
}

func cellsOf(rows []Row) (cells [][]string) {
	for _, row := range rows {
		cells = append(cells, row.Cells)
	}
	return cells
}

func TestQuotedCellsAndEmptyRows(t *testing.T) {
	t.Parallel()
	const text = "\n,,\n\"a; b; c; d\",Zoë,\n  \n\"\",\"\"\n\"two\n\nlines\",\"say \"\"x\"\"\"\n, ,\n,last\n,,\n"
	want := [][]string{{"a; b; c; d", "Zoë", ""}, {"two\n\nlines", `say "x"`}, {"", "last"}}
	for _, separator := range []string{",", ";", "\t"} {
		for _, prefix := range []string{"", "sep=,\n"} {
			file := strings.ReplaceAll(prefix+text, ",", separator)
			for _, r := range []*Reader{NewReader(strings.NewReader(file)), NewMailboxReader(strings.NewReader(file), 1<<20)} {
				if got, err := readRows(r); err != io.EOF || !reflect.DeepEqual(cellsOf(got), want) {
					t.Errorf("%q: %q, %v", file, cellsOf(got), err)
				}
			}
		}
	}
}

// The offsets are those that format 3 has stored for running jobs and in the checkpoints of loads.
func TestStoredOffsets(t *testing.T) {
	t.Parallel()
	for file, want := range map[string][2][]int64{
		"a,b\r\n\r\n\"é\nc\",d\r\n,\r\ne":   {{5, 17, 21}, {5, 17, 21}},
		"sep=;\na;b\n\ufeffc\n":             {{10, 12}, {10, 15}},
		"\xff\xfea\x00\r\x00\n\x00\xe9\x00": {{3, 5}, {8, 10}},
	} {
		var got [2][]int64
		r := NewMailboxReader(strings.NewReader(file), 1<<20)
		for row, err := r.Next(); err == nil; row, err = r.Next() {
			got[0], got[1] = append(got[0], r.Offset()), append(got[1], row.End)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %v, want %v", file, got, want)
		}
	}
}

func TestMailboxFileErrors(t *testing.T) {
	t.Parallel()
	lost := errors.New("no leader")
	failing := func(text string) io.Reader { return io.MultiReader(strings.NewReader(text), iotest.ErrReader(lost)) }
	const limit = 8 << 20
	for name, c := range map[string]struct {
		file io.Reader
		rows int
		want error
	}{
		"empty":                  {strings.NewReader(""), 0, io.EOF},
		"only empty rows":        {strings.NewReader(strings.Repeat(",,,\n", textlines.MaxLineBytes)), 0, io.EOF},
		"a workbook":             {strings.NewReader("PK\x03\x04\x00"), 0, ErrNotCSV},
		"Windows-1252":           {strings.NewReader("a\nM\xfcller\n"), 1, ErrNotCSV},
		"a stray quote":          {strings.NewReader("a\nb\"c\n"), 1, ErrNotCSV},
		"an unclosed quote":      {strings.NewReader("a\n\"b\nc\n"), 1, ErrNotCSV},
		"an endless quoted row":  {failing("\"" + strings.Repeat("\n", 2*textlines.MaxLineBytes)), 0, ErrNotCSV},
		"a long line":            {strings.NewReader(strings.Repeat("a", textlines.MaxLineBytes+1)), 0, ErrNotCSV},
		"too many bytes":         {strings.NewReader(strings.Repeat(strings.Repeat("a", 1023)+"\n", limit>>10+1)), limit >> 10, ErrTooLarge},
		"too many lines":         {strings.NewReader(strings.Repeat("\n", maxLines+1)), 0, ErrTooLarge},
		"a failure at once":      {failing(""), 0, lost},
		"a failure in a line":    {failing("a\nb"), 1, lost},
		"a failure after a CR":   {failing("a\nb\r"), 1, lost},
		"a failure in the quote": {failing("a\n\"b\n"), 1, lost},
	} {
		if got, err := readRows(NewMailboxReader(c.file, limit)); err != c.want || len(got) != c.rows {
			t.Errorf("%s: %d rows, %v", name, len(got), err)
		}
	}
}

func TestShape(t *testing.T) {
	t.Parallel()
	for rows, want := range map[string][]error{
		"1,2,3\n1,2\n1,2":            {nil, nil, nil},
		"1,2,3,\n1,2,3,":             {nil, nil},
		"1,2,3,\n1,2,3,\nTotal\n":    {nil, nil, nil},
		"1,2,3,\n1,2,3,\n1,2":        {nil, nil, ErrCutOff},
		"1,2,3,\n1,2,3,4\n":          {nil, ErrWideRow},
		"1,2,3,\n1,2,2,3,\n":         {nil, ErrWideRow},
		"1,2,\n1,2,2,\n1,2,2,\n":     {nil, ErrWideRow, ErrWideRow},
		"1,2,2,\n1,2\n":              {ErrWideRow, nil},
		"1,2,3\n1,2\n":               {nil, nil},
		"1,2,3\n1,2":                 {nil, ErrCutOff},
		"1,2":                        {ErrCutOff},
		"1,5\" pipe,3\n1,5\" pipe\n": {nil, ErrQuotes},
		"1,\"2\n1,\xfc\n1,2,3\n":     {ErrQuotes, ErrNotUTF8, nil},
	} {
		r := NewReader(strings.NewReader("a,b,c\n" + rows))
		header, _ := r.Next()
		shape := NewShape(len(header.Cells), r.Sample())
		var got []error
		for row, err := r.Next(); err == nil; row, err = r.Next() {
			got = append(got, shape.Check(row))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: %v, want %v", rows, got, want)
		}
	}
}

// FuzzTableRows checks that the rows of any file are the same however it arrives, however far the Reader looks ahead and
// wherever it resumes, and that those of a valid file are what encoding/csv returns.
func FuzzTableRows(f *testing.F) {
	for _, seed := range []string{
		"sep=;\na;\"b\nc\"\n;;\n\nd\n", "a,b\r\n\"c\nd\",e\r", "a;b\n\"c", "\"a\"b\",c\nd", "a,5\" pipe\n", "\xff\xfea\x00,\x00",
		"\"a\"\"b\",\"\"\n9.990000018E+09|1.0|3/4/1975",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file string) {
		rows, err := readRows(NewReader(strings.NewReader(file)))
		sampled := NewReader(iotest.OneByteReader(strings.NewReader(file)))
		sampled.Sample()
		if again, _ := readRows(sampled); err != io.EOF || !reflect.DeepEqual(rows, again) {
			t.Fatalf("%v, then %v, %v", rows, again, err)
		}
		shape, last := NewShape(2, rows), Row{}
		for _, row := range rows {
			if row.Line <= last.Line || row.End <= last.End || (row.Cells == nil) != (row.Fault != nil) {
				t.Fatalf("%+v after %+v", row, last)
			}
			last, _ = row, shape.Check(row)
			for _, cell := range row.Cells {
				checkCell(t, cell)
			}
		}
		checkMailboxRows(t, file)
	})
}

func checkMailboxRows(t *testing.T, file string) {
	open := func() *Reader { return NewMailboxReader(strings.NewReader(file), 1<<20) }
	whole := open()
	var cells [][]string
	for range 20 {
		later := open()
		if err := later.Skip(whole.Offset()); err != nil {
			t.Fatal(err)
		}
		want, wantErr := whole.Next()
		if got, err := later.Next(); err != wantErr || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v, %v; want %+v, %v", got, err, want, wantErr)
		}
		if wantErr != nil {
			break
		}
		cells = append(cells, want.Cells)
	}
	if strings.ContainsAny(file, "\r\x00\x1a\ufeff\ufffd=") { // encoding/csv knows only plain files
		return
	}
	model := csv.NewReader(strings.NewReader(file))
	model.Comma, _ = whole.Separator()
	model.FieldsPerRecord = -1
	want, err := model.ReadAll()
	want = slices.DeleteFunc(want, func(row []string) bool { return !slices.ContainsFunc(row, hasContent) })
	if err == nil && len(file) < 1000 && !slices.EqualFunc(cells, want[:min(len(want), 20)], slices.Equal) {
		t.Fatalf("%q, want %q", cells, want)
	}
}
