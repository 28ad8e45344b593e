package peoplefile

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/textfile"
)

// For any input, reading terminates and returns resources in order. A valid array of patients is returned unchanged.
func FuzzResources(f *testing.F) {
	bundle := `{"resourceType":"Bundle","entry":[{"resource":` + person(1) + `},{}],"type":"searchset"}`
	for _, seed := range []string{
		"", "[]", "[" + person(1) + ",\n" + person(2) + "]", bundle, bundle + bundle, "{\"entry\":[[{\"resource\":{\"entry\":[]}}]]}", `{"entry":[{"resource":{"a":1}`,
		"[{\"a\"}]", "{\"a\":}", "[1,\"2\",null]", "{,}", "[}", "\x1e{}\n", "\v", `[{"a":"\"]"}]`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		next, end := (&File{}).splitJSON(bufio.NewReader(bytes.NewReader(input))), int64(0)
		var texts []string
		for {
			record, err := next()
			if err != nil {
				if whole := (*KindError)(nil); !errors.Is(err, io.EOF) && !errors.As(err, &whole) && json.Valid(input) && !strings.Contains(err.Error(), "nested") {
					t.Fatalf("%q is JSON: %v", input, err)
				}
				break
			}
			if record.End <= end || record.End > int64(len(input)) || record.Line < 1 || (record.Text == nil) == (record.Fault == "") {
				t.Fatalf("%+v behind %d of %d", record, end, len(input))
			}
			end, texts = record.End, append(texts, string(record.Text))
		}
		var want []string
		for _, item := range gjson.ParseBytes(input).Array() {
			if item.Get("resourceType").Str != "Patient" || item.Get("entry").Exists() || item.Get("resource").Exists() {
				return
			}
			want = append(want, item.Raw)
		}
		if json.Valid(input) && bytes.HasPrefix(input, []byte("[")) && !slices.EqualFunc(texts, want, sameJSON) {
			t.Fatalf("%q has %q", input, texts)
		}
	})
}

func sameJSON(a, b string) bool {
	var x, y bytes.Buffer
	return json.Compact(&x, []byte(a)) == nil && json.Compact(&y, []byte(b)) == nil && x.String() == y.String()
}

// For any input, the rows account for every byte and line. For valid CSV, they match those of encoding/csv.
func FuzzTable(f *testing.F) {
	for _, seed := range []string{tableOfTwo, "a,b\r\n\"c\nd\",e\r", "a;b\n\"c", "\"a\"b\",c\nd", "a,5\" pipe\n", "\n\n", "\"a\"\"b\",\"\"\n", "sep=;\na;b", "a,3/4/1975\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		rows, line, end := textfile.NewRowReader(bufio.NewReader(bytes.NewReader(input)), ','), int64(0), int64(0)
		var got [][]string
		damaged := false
		for {
			row, err := rows.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil || row.Line <= line || row.End <= end {
				t.Fatalf("%+v behind line %d at %d: %v", row, line, end, err)
			}
			line, end, damaged = row.Line, row.End, damaged || row.Fault != "" || row.BareQuotes
			if strings.TrimSpace(strings.Join(row.Cells, "x")) != "" {
				got = append(got, row.Cells)
			}
		}
		if end != int64(len(input)) {
			t.Fatalf("%d of %d bytes read", end, len(input))
		}
		if file, err := Open(bytes.NewReader(input), Options{}); err == nil && file.Split != nil {
			for next := file.Split(file.Text); err == nil; {
				_, err = next()
			}
		}
		reader := csv.NewReader(strings.NewReader(strings.ReplaceAll(string(input), "\r", "\n")))
		reader.FieldsPerRecord, reader.TrimLeadingSpace = -1, true
		want, err := reader.ReadAll()
		want = slices.DeleteFunc(want, func(row []string) bool { return len(row) == 1 && strings.TrimSpace(row[0]) == "" })
		if err == nil && !damaged && !bytes.Contains(input, []byte("\r\n")) && !slices.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("%q\nis %q\nnot %q", input, got, want)
		}
	})
}
