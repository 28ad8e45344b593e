package peoplefile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/services/demographics"
)

// KindError means that a file as a whole cannot be loaded. It is returned instead of an error for every line.
type KindError struct {
	// Kind describes the file, and Advice suggests a remedy.
	Kind, Advice string
}

// Error implements error.
func (e *KindError) Error() string { return "this is " + e.Kind + ": " + e.Advice }

// signatures lists the magic numbers of unsupported formats.
var signatures = []struct{ start, kind, advice string }{
	{"PK\x03\x04", "a zip archive", "unpack it and load what is in it"},
	{"PK\x05\x06", "an empty zip archive", "there is nothing to load"},
	{"\xd0\xcf\x11\xe0", "an old Excel workbook or Word document", "save it as CSV UTF-8"},
	{"%PDF", "a PDF", "ask for the data as CSV or FHIR"},
	{"BZh", "compressed with bzip2", "bunzip2 -c FILE | vertebra load -"},
	{"\x28\xb5\x2f\xfd", "compressed with zstd", "zstd -dc FILE | vertebra load -"},
	{"\xfd7zXZ", "compressed with xz", "xz -dc FILE | vertebra load -"},
	{"7z\xbc\xaf", "a 7z archive", "unpack it and load what is in it"},
	{"PAR1", "a Parquet file", "export it as CSV or NDJSON"},
	{"SQLite format 3", "an SQLite database", "export the table of people as CSV"},
	{"{\\rtf", "a rich text document", "save it as plain text"},
}

// officeFiles identifies office documents by the names inside their zip archive.
var officeFiles = []struct{ has, kind string }{
	{"xl/", "an Excel workbook"}, {"opendocument.spreadsheet", "an OpenDocument spreadsheet"}, {"Index/Document.iwa", "a Numbers spreadsheet"},
	{"[Content_Types].xml", "an Excel workbook or another Office document"},
}

func binaryKind(start []byte) error {
	for _, s := range signatures {
		if !bytes.HasPrefix(start, []byte(s.start)) {
			continue
		}
		for _, office := range officeFiles {
			if s.start == "PK\x03\x04" && bytes.Contains(start, []byte(office.has)) {
				return &KindError{office.kind, "save it as CSV UTF-8"}
			}
		}
		return &KindError{s.kind, s.advice}
	}
	if len(start) > 262 && string(start[257:262]) == "ustar" {
		return &KindError{"a tar archive", "unpack it and load what is in it"}
	}
	return nil
}

// recognise detects the format of the decoded text.
func (f *File) recognise(o Options) error {
	start, err := peekStart(f.Text)
	if err != nil {
		return err
	}
	text := bytes.TrimSpace(start)
	lower := bytes.ToLower(text[:min(len(text), 200)])
	switch {
	case len(text) == 0:
		return &KindError{"an empty file", "there are no patients to load"}
	case bytes.IndexByte(text[:min(len(text), 2)], 0) >= 0:
		return &KindError{"not a text file, or UTF-16 without a byte order mark, since it has zero bytes",
			"save it as UTF-8, or use --encoding utf-16le or utf-16be"}
	case bytes.HasPrefix(text, []byte("MSH|")), bytes.HasPrefix(text, []byte("FHS|")), bytes.HasPrefix(text, []byte("BHS|")):
		return &KindError{"HL7 v2", "ask for the people as FHIR or CSV"}
	case bytes.HasPrefix(lower, []byte("<!doctype html")), bytes.HasPrefix(lower, []byte("<html")):
		return &KindError{"a web page", "the download may have ended at a login or an error"}
	case text[0] == '<':
		return &KindError{"XML", "ask for the people as FHIR JSON or CSV"}
	case bytes.HasPrefix(text, []byte("```")):
		return &KindError{"text between code fences", "remove the lines of ``` above and below"}
	case hasComment(text) && hasLine(text): // the comment is reported as an invalid line
		f.Format = "NDJSON"
		return nil
	case hasComment(text) && isJSONBelowComments(text): // a table's comments are titles
		return &KindError{"text that starts with a comment", "remove the lines above the people that begin with # or //"}
	case text[0] == '[' || text[0] == '{' || text[0] == '"' && isNumberLine(text) || text[0] == recordSeparator:
		return f.recogniseJSON(text, o)
	}
	return f.openTable(o)
}

func hasComment(text []byte) bool { return text[0] == '#' || bytes.HasPrefix(text, []byte("//")) }

// isJSONBelowComments reports whether the first line that is not a comment begins an object or a list.
func isJSONBelowComments(text []byte) bool {
	for line := range bytes.Lines(text) {
		if line = bytes.TrimSpace(line); len(line) > 0 && !hasComment(line) {
			return line[0] == '[' || line[0] == '{'
		}
	}
	return false
}

// isNumberLine distinguishes a line with only a quoted NHS number, for which a sandbox generates a patient, from a
// quoted table header or a quoted "sep=;".
func isNumberLine(text []byte) bool {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	return gjson.ValidBytes(bytes.TrimSpace(line)) && !bytes.ContainsRune(line, '=')
}

// recogniseJSON distinguishes NDJSON, which load.Run splits itself, from other JSON. It rejects JSON that cannot
// contain loadable patients.
func (f *File) recogniseJSON(text []byte, o Options) error {
	var first json.RawMessage
	decoder := json.NewDecoder(bytes.NewReader(text))
	err := decoder.Decode(&first)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && hasLine(text) { // the first line is invalid, but others are not
		f.Format = "NDJSON"
		return nil
	}
	if first == nil {
		first = text
	}
	if err := jsonKind(first); err != nil {
		return err
	}
	if !o.TestNumbers && isNumberless(text) {
		return &KindError{"a file of people without NHS numbers", "for a trial, use --test-numbers; otherwise give each NHS number as the id, or as an identifier with the system " + nhsNumberSystem}
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	alone := len(bytes.TrimSpace(line)) <= len(first) && !bytes.ContainsRune(first, '\n')
	if text[0] != '[' && text[0] != recordSeparator && alone && !isContainer(first) && !hasOnlyUnsupported(text) {
		f.Format = "NDJSON"
		return nil
	}
	f.Format, f.Split = "FHIR resources in JSON", f.splitJSON
	return nil
}

// isNumberless reports whether all patients at the start of a file lack an NHS number, as in Synthea's output.
func isNumberless(text []byte) bool {
	next := (&File{}).splitJSON(bufio.NewReader(bytes.NewReader(text)))
	people := 0
	for people < 20 {
		record, err := next()
		if err != nil {
			break
		}
		if gjson.GetBytes(record.Text, "resourceType").Str != "Patient" {
			return false
		}
		people++
		if patient, err := fhir.ParseJSON(record.Text); err != nil || demographics.HasNumber(patient) {
			return false
		}
	}
	return people > 0
}

// jsonKind returns an error if the first value, which may be incomplete, is not FHIR.
func jsonKind(first []byte) error {
	if first[0] != '{' {
		return nil
	}
	switch {
	case gjson.GetBytes(first, "transactionTime").Exists() && gjson.GetBytes(first, "output").Exists():
		return &KindError{"the list of files of a bulk export", "download the files of type Patient that it names, and load those"}
	case gjson.GetBytes(first, "resourceType").Exists(), gjson.GetBytes(first, "resource").Exists(), gjson.GetBytes(first, "entry").Exists():
		return nil
	case gjson.ValidBytes(first):
		return &KindError{"JSON, but not FHIR", "a Patient has a resourceType; or write the people as CSV"}
	}
	return nil // resourceType may come later
}

// hasLine reports whether any line is a complete FHIR resource.
func hasLine(text []byte) bool {
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if len(line) > 2 && line[0] == '{' && gjson.ValidBytes(line) && (gjson.GetBytes(line, "resourceType").Exists() || gjson.GetBytes(line, "resource.resourceType").Exists()) {
			return true
		}
	}
	return false
}

// hasOnlyUnsupported reports whether text contains only unsupported resource types, as most files of a bulk export do.
func hasOnlyUnsupported(text []byte) bool {
	others := false
	for line := range bytes.Lines(text) {
		if line = bytes.TrimSpace(line); len(line) == 0 || !gjson.ValidBytes(line) {
			continue
		}
		if others = isUnsupported(gjson.GetBytes(line, "resourceType").String()); !others {
			return false
		}
	}
	return others
}
