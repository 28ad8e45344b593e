package peoplefile

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"vertebra/api/load"
)

// tester is the part of testing.T that rapid.T also implements.
type tester interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// person returns a Patient with brackets, quotes and escapes in its strings.
func person(i int) string {
	return fmt.Sprintf(`{"resourceType":"Patient","id":"999000000%d","name":[{"family":"a \"]}, {[ \\","given":["b",  "c"]}],"active":true,"n":1.50}`, i)
}

func compact(t tester, text string) string {
	t.Helper()
	var b bytes.Buffer
	if err := json.Compact(&b, []byte(text)); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func gzipped(t tester, text string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// records reads a whole file and returns its records and per-line errors.
func records(t tester, input string, o Options) (texts, faults []string, f *File, err error) {
	t.Helper()
	if f, err = Open(strings.NewReader(input), o); err != nil {
		return nil, nil, nil, err
	}
	if f.Split == nil {
		text, err := io.ReadAll(f.Text)
		return strings.Split(strings.TrimSpace(string(text)), "\n"), nil, f, err
	}
	next, end := f.Split(f.Text), int64(0)
	for {
		var record load.Record
		if record, err = next(); err != nil {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return texts, faults, f, err
		}
		if record.End <= end || (record.Text == nil) == (record.Fault == "") {
			t.Fatalf("%+v behind %d", record, end)
		}
		end = record.End
		if record.Fault != "" {
			faults = append(faults, fmt.Sprintf("%d: %s", record.Line, record.Fault))
		} else {
			texts = append(texts, string(record.Text))
		}
	}
}

// Every JSON layout yields the same patients.
func TestFormsOfResources(t *testing.T) {
	first, second := person(1), person(2)
	entry := func(text string) string {
		return `{"fullUrl":"urn:uuid:1","resource":` + text + `,"request":{"method":"POST","url":"Patient"}}`
	}
	bundle := func(entries ...string) string {
		return `{"resourceType":"Bundle","type":"transaction","entry":[` + strings.Join(entries, ",\n") + `]}`
	}
	pretty := func(text string) string {
		var b bytes.Buffer
		if err := json.Indent(&b, []byte(text), "", "  "); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	other := `{"resourceType":"Observation","id":"o","valueString":"]}"}`
	for name, input := range map[string]string{
		"NDJSON":                         first + "\n" + second + "\n",
		"gzip":                           gzipped(t, first+"\n"+second+"\n"),
		"gzip twice, a Bundle":           gzipped(t, gzipped(t, bundle(entry(first), entry(second)))),
		"a list":                         "[" + first + "," + second + "]",
		"a list over lines":              "[\n" + first + ",\n" + second + "\n]\n",
		"a list with a comma too many":   "[" + first + "," + second + ",]",
		"pretty":                         pretty(first) + "\n" + pretty(second),
		"one behind the other":           first + second,
		"a sequence":                     "\x1e" + first + "\n\x1e" + second + "\n",
		"a Bundle":                       bundle(entry(first), entry(other), entry(second)),
		"a pretty Bundle":                pretty(bundle(entry(first), entry(other), entry(second))),
		"a Bundle with its type behind":  `{"entry":[` + entry(first) + "," + entry(second) + `],"resourceType":"Bundle","type":"searchset"}`,
		"Bundles, one a line":            bundle(entry(first)) + "\n" + bundle(entry(other), entry(second)) + "\n",
		"a Bundle of Bundles":            bundle(entry(bundle(entry(first))), entry(bundle()), entry(bundle(entry(second)))),
		"entries without their Bundle":   "[" + entry(first) + "," + entry(second) + "]",
		"others first, as in one folder": strings.Repeat(other+"\n", sampleBytes/len(other)) + first + "\n" + second + "\n",
	} {
		texts, faults, _, err := records(t, input, Options{})
		if err != nil || len(faults) > 0 || len(texts) != 2 {
			t.Errorf("%s: %d people, %q, %v", name, len(texts), faults, err)
			continue
		}
		for i, want := range []string{first, second} {
			if compact(t, texts[i]) != compact(t, want) {
				t.Errorf("%s:\n%s\nwant\n%s", name, texts[i], want)
			}
		}
	}
}

// A resource that is loaded as a unit, such as a document Bundle, is not split.
func TestWholeResources(t *testing.T) {
	document := `{"resourceType":"Bundle","type":"document","entry":[{"resource":{"resourceType":"Composition"}},{"resource":` + person(1) + `}]}`
	behind := `{"entry":[{"resource":{"resourceType":"Composition"}},{"resource":` + person(1) + `}],"type":"document","resourceType":"Bundle"}`
	pointer := `{"resourceType":"DocumentReference","id":"X-1","subject":{"identifier":{"system":"` + nhsNumberSystem + `","value":"9990000018"}}}`
	envelope := `{"resource":` + person(1) + `,"pds":{"announce":true}}`
	for _, text := range []string{document, behind, pointer, envelope, `"9990000018"`} {
		texts, faults, _, err := records(t, "[\n"+text+"]", Options{})
		if err != nil || len(faults) > 0 || len(texts) != 1 || compact(t, texts[0]) != compact(t, text) {
			t.Errorf("%q, %q, %v; want %s", texts, faults, err, text)
		}
	}
}

// An oversized or malformed resource does not affect the others. If its end cannot be found, the error gives its first
// line.
func TestDamagedResources(t *testing.T) {
	long := `{"resourceType":"Patient","text":"` + strings.Repeat("x", maxRecordBytes) + `"}`
	binary := `{"resourceType":"Binary","data":"` + strings.Repeat("x", maxRecordBytes) + `"}`
	texts, faults, f, err := records(t, "["+person(1)+",\n"+long+",\n"+binary+",\n"+person(2)+"]", Options{})
	if err != nil || len(texts) != 2 || len(faults) != 1 || faults[0] != "2: over 1048576 bytes" {
		t.Errorf("%d people, %q, %v", len(texts), faults, err)
	}
	if notes := fmt.Sprint(f.Notes()); !strings.Contains(notes, "1 Binary") {
		t.Errorf("notes %s", notes)
	}
	for input, says := range map[string]string{
		"[" + person(1) + ",\n" + person(2):                                  "begins in line 1",
		"[" + person(1) + ",\n" + strings.TrimSuffix(person(2), `"n":1.50}`): "begins in line 2",
		"[" + person(1) + ",\n}":                                             "line 2 is not valid JSON",
		gzipped(t, "["+person(1)+"]")[:90]:                                   "was cut off",
		strings.Repeat("[", 100):                                             "nested",
	} {
		if _, _, _, err := records(t, input, Options{}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.40q: %v, want %q", input, err, says)
		}
	}
}

func TestGzipLayersAreLimited(t *testing.T) {
	input := person(1)
	for layers := 1; layers <= maxGzipLayers+1; layers++ {
		input = gzipped(t, input)
		if _, _, err := decompress(strings.NewReader(input)); (err != nil) != (layers > maxGzipLayers) {
			t.Errorf("%d layers: error %v", layers, err)
		}
	}
}

// An unsupported file gets a single error that identifies it and suggests a remedy.
func TestKinds(t *testing.T) {
	for input, says := range map[string]string{
		"": "an empty file", "\ufeff\r\n": "an empty file", "[]": "without people", `{"resourceType":"Bundle","type":"searchset","total":0}`: "without people",
		"PK\x03\x04 [Content_Types].xml xl/workbook.xml": "an Excel workbook: save it as CSV", "PK\x03\x04 people.csv": "zip archive", "\xd0\xcf\x11\xe0": "old Excel",
		"%PDF-1.7": "a PDF", "<?xml version=\"1.0\"?>": "XML", "<!DOCTYPE html>": "a web page", "MSH|^~\\&|A": "HL7 v2", "{\\rtf1": "rich text",
		`{"resourceType":"Observation"}` + "\n": "a file of Observation", `[{"resourceType":"Encounter"}]`: "a file of Encounter",
		`{"transactionTime":"2026","output":[]}`: "bulk export", `{"people":[{"name":"x"}]}`: "not FHIR",
		`{"resourceType":"Patient","id":"6f1b2c34","identifier":[{"system":"http://hospital.smarthealthit.org","value":"H1"}]}`: "without NHS numbers",
		"# people of the ward\n[]": "a comment",
		`{"resourceType":"Bundle","type":"history","entry":[` + person(1) + `]}`: "former versions",
	} {
		_, _, _, err := records(t, input, Options{})
		var kind *KindError
		if !errors.As(err, &kind) || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, want %q", input, err, says)
		}
	}
	// One malformed line does not reject the whole file.
	for _, input := range []string{"{\n" + person(1) + "\n", `{"id":"9990000026"` + "\n" + person(1) + "\n", person(1), `"9990000018"` + "\n"} {
		if _, _, f, err := records(t, input, Options{}); err != nil || f.Format != "NDJSON" {
			t.Errorf("%q: %v", input, err)
		}
	}
}
