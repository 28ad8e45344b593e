package peoplefile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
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

// For any input, reading a table terminates, and returns valid JSON or a fault for each record.
func FuzzTable(f *testing.F) {
	for _, seed := range []string{tableOfTwo, tableOfTwo + "DOB,Surname\n", tableOfTwo + "99900", "sep=;\na;b", "a,3/4/1975\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		file, err := Open(bytes.NewReader(input), Options{})
		if err != nil || file.table == nil {
			return
		}
		for next, end := file.Split(file.Text), int64(0); ; {
			record, err := next()
			if err != nil {
				return
			}
			if record.End <= end || json.Valid(record.Text) == (record.Fault != "") {
				t.Fatalf("%+v behind %d", record, end)
			}
			end = record.End
		}
	})
}
