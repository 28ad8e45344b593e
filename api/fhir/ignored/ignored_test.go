package ignored_test

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
)

func fieldsOf(t *testing.T, sentJSON, storedJSON string) []string {
	t.Helper()
	sent, err := fhir.ParseJSON([]byte(sentJSON))
	if err != nil {
		t.Fatal(err)
	}
	stored, err := fhir.ParseJSON([]byte(storedJSON))
	if err != nil {
		t.Fatal(err)
	}
	usage := ignored.Usage{}
	usage.Keep(sent, stored)
	return usage.Fields("X", sent)
}

func TestFields(t *testing.T) {
	for _, c := range []struct{ name, sent, stored, want string }{
		{"all kept", `{"a":1,"b":[{"c":false}]}`, `{"id":"1","a":1,"b":[{"c":false}]}`, ""},
		{"a dropped element has one path", `{"a":1,"b":[{"c":1,"d":2}]}`, `{"a":1}`, "X.b"},
		{"part of an item", `{"b":[{"c":1},{"c":1,"d":2}]}`, `{"b":[{"c":1},{"c":1}]}`, "X.b[1].d"},
		{"a replaced value", `{"a":1,"date":"2020"}`, `{"a":1,"date":"2026"}`, "X.date"},
		{"blank values", `{"a":["","x"," ",null,"y"],"b":{"c":[]}}`, `{"a":["x","y"]}`, ""},
		{"stored blank values", `{"a":[" ","x"]}`, `{"a":[" ","x"]}`, ""},
		{"an extension", `{"e":[{"url":"u","v":1},{"url":"w","v":1}]}`, `{"e":[{"url":"w","v":1}]}`, "X.e[0]"},
		{"a name that would break a header", `{"a":1,"b\"\r\né":1}`, `{"a":1}`, "X.b????"},
	} {
		if got := fieldsOf(t, c.sent, c.stored); !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWarn(t *testing.T) {
	created := fhir.Response{Status: 201, Header: map[string]string{"Location": "here"}}
	if resp := ignored.Warn(created, nil); len(resp.Header) != 1 {
		t.Errorf("without fields, the headers are %v", resp.Header)
	}
	resp := ignored.Warn(created, []string{"X.a", "X.b[0]"})
	if resp.Header[ignored.Header] != `"X.a", "X.b[0]"` || resp.Header["Location"] != "here" || len(created.Header) != 1 {
		t.Errorf("the headers are %v, and the original ones %v", resp.Header, created.Header)
	}
	long := ignored.Warn(created, slices.Repeat([]string{"X.a"}, 10000)).Header[ignored.Header]
	if len(long) > 2100 || !strings.HasSuffix(long, `"X.a", "..."`) || !httpguts.ValidHeaderFieldValue(long) {
		t.Errorf("a long list has %d bytes: %s", len(long), long)
	}
}
