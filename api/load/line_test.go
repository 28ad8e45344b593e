package load

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

// readAll returns all lines of an input through a small buffer, so that lines cross it.
func readAll(t *testing.T, input []byte, limit int) (lines []line, last *lineReader) {
	t.Helper()
	reader := &lineReader{input: bufio.NewReaderSize(bytes.NewReader(input), 16), limit: limit}
	for {
		l, err := reader.next()
		if errors.Is(err, io.EOF) {
			return lines, reader
		}
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, l)
	}
}

func TestLineLimit(t *testing.T) {
	exact := `{"id":"` + strings.Repeat("a", 91) + `"}` // 100 bytes
	for input, fault := range map[string]string{
		exact: "", exact + "\n": "", " " + exact: "over 100 bytes", " " + exact + "\n": "over 100 bytes",
		strings.Repeat("x", 5000): "over 100 bytes",
	} {
		lines, _ := readAll(t, []byte(input), 100)
		if len(lines) != 1 || lines[0].fault != fault || lines[0].end != int64(len(input)) {
			t.Errorf("%.20q of %d bytes: %+v", input, len(input), lines)
		}
	}
}

// For any input, every byte is consumed, positions increase, lines are never truncated, and resuming after a line
// yields the remaining lines.
func FuzzLine(f *testing.F) {
	for _, seed := range []string{
		"", "\n", "\n\n\n", "{}", "{}\r\n{}", "\ufeff{\"id\":\"1\"}\n", "\xff\n{}", "{\"resource\":{\"id\":\"9\"}}\n nul\n",
		strings.Repeat("a", 40) + "\n{}\n", strings.Repeat("{}\n", 30),
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		const limit = 24
		lines, reader := readAll(t, input, limit)
		if reader.offset != int64(len(input)) {
			t.Fatalf("%d of %d bytes read", reader.offset, len(input))
		}
		number, offset := int64(0), int64(0)
		for i, l := range lines {
			if l.number <= number || l.end <= offset || (l.text == nil) == (l.fault == "") {
				t.Fatalf("line %+v after line %d at %d", l, number, offset)
			}
			number, offset = l.number, l.end
			if l.text != nil && !bytes.Contains(input, l.text) {
				t.Fatalf("%q is not in the input", l.text)
			}
			after := &lineReader{input: bufio.NewReader(bytes.NewReader(input[l.end:])), limit: limit, number: l.number, offset: l.end}
			again, err := after.next()
			if i+1 == len(lines) && !errors.Is(err, io.EOF) || i+1 < len(lines) && (err != nil || again.end != lines[i+1].end || !bytes.Equal(again.text, lines[i+1].text)) {
				t.Fatalf("behind line %d: %+v, %v", l.number, again, err)
			}
		}
	})
}

// Pointers and vaccinations are separate subjects. Otherwise a file grouped by patient would be sent line by line.
func TestSubjects(t *testing.T) {
	for text, want := range map[string]string{
		`{"resourceType":"Patient","id":"9000000009"}`:                                                    "9000000009",
		`{"resource":{"resourceType":"Patient","id":"9000000009"},"pds":{}}`:                              "9000000009",
		`{"resourceType":"DocumentReference","id":"X-1","subject":{"identifier":{"value":"9000000009"}}}`: "pointer/X-1",
		`{"resourceType":"Immunization","identifier":[{"system":"s","value":"1"}]}`:                       "vaccination/s|1",
		`{"resourceType":"Bundle","id":"b","entry":[{"resource":{"resourceType":"Patient","identifier":[{"system":` +
			`"https://fhir.nhs.uk/Id/nhs-number","value":"9000000009"}]}}]}`: "9000000009",
	} {
		if got := subjectOf([]byte(text)); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
