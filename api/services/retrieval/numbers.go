package retrieval

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/xml"
	"html"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/storage/record"
)

// operationNumber returns the patient of a structured record operation, or "" for another interaction. The request must
// not be for a document.
func operationNumber(q *request) (fhir.Number, error) {
	// Interactions often share an address, so a sender could otherwise avoid an operation's rule by naming another.
	path := lenientPath(q.url.Opaque)
	if strings.Contains(path, getOperation) && q.interaction != getRecord ||
		strings.Contains(path, migrateOperation) && q.interaction != migrateRecord || q.posesAsOtherInteraction() {
		return "", badHeader(headerInteraction)
	}
	if q.interaction != getRecord && q.interaction != migrateRecord {
		return "", nil
	}
	n, valid := fhir.ParseNumber(strings.Join(numbersInBody(q.body), ","))
	isOther := func(other record.Subject) bool { return other != record.Subject(n) }
	if !valid || slices.ContainsFunc(numbersInQuery(q.url.RawQuery), isOther) {
		return "", reject(http.StatusBadRequest, invalidNumber)
	}
	return n, nil
}

// namedNumbers returns the NHS numbers anywhere in a request's path, query and body, in order.
func namedNumbers(q *request) ([]record.Subject, error) {
	body, err := plainBody(q)
	if err != nil {
		return nil, err
	}
	found := map[record.Subject]bool{}
	for _, n := range numbersInQuery(q.url.RawQuery) {
		found[n] = true
	}
	for _, text := range []string{q.url.Opaque, q.url.RawQuery, string(body)} {
		scanNumbers(text, found)
	}
	if len(found) > maxNumbers {
		return nil, reject(http.StatusBadRequest, invalidNumber).WithLimit(maxNumbers, "NHS numbers in a request")
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// maxPlainBytes limits a request body after decompression.
const maxPlainBytes = 4 * maxRequestBytes

// plainBody returns a request's body as its provider will read it.
func plainBody(q *request) (plain []byte, err error) {
	const header = "Content-Encoding"
	var r io.Reader
	switch coding := strings.ToLower(strings.Join(q.header.Values(header), ",")); {
	case len(q.body) == 0, coding == "", coding == "identity", coding == "utf-8": // some clients send their charset
		return q.body, nil
	case coding == "gzip", coding == "x-gzip":
		r, err = gzip.NewReader(bytes.NewReader(q.body))
	case coding == "deflate":
		r, err = zlib.NewReader(bytes.NewReader(q.body))
	default:
		return nil, badHeader(header)
	}
	if err == nil {
		plain, err = io.ReadAll(io.LimitReader(r, maxPlainBytes+1))
	}
	switch {
	case err != nil:
		return nil, badHeader(header)
	case len(plain) > maxPlainBytes:
		return nil, reject(http.StatusRequestEntityTooLarge, "REQUEST_TOO_LARGE").
			WithLimit(maxPlainBytes, "bytes after decompression")
	}
	return plain, nil
}

// maxEscapeLayers is the number of layers of escapes that scanNumbers removes.
const maxEscapeLayers = 5

var (
	// numberPattern matches ten digits, together or in the usual groups.
	numberPattern = regexp.MustCompile(`\d{3}[-+\s\pZ\p{Pd}]?\d{3}[-+\s\pZ\p{Pd}]?\d{4}`)
	// asciiEscapes turns JSON's escapes into those of URLs, and UTF-16 into ASCII.
	asciiEscapes = strings.NewReplacer(`\u00`, "%", "\x00", "")
)

// scanNumbers adds the valid NHS numbers in a text to found, whatever its format. It looks below the escapes of URLs,
// forms, JSON and XML.
func scanNumbers(text string, found map[record.Subject]bool) {
	for range maxEscapeLayers + 1 {
		for at := 0; len(found) <= maxNumbers; {
			match := numberPattern.FindStringIndex(text[at:])
			if match == nil {
				break
			}
			start, end := at+match[0], at+match[1]
			if n, ok := fhir.ReadNumber(strings.ReplaceAll(text[start:end], "+", "")); ok && standsAlone(text, start, end) {
				found[record.Subject(n)] = true
			}
			at = len(text) - len(strings.TrimLeft(text[start:], digits)) // a number may begin in the next group
		}
		decoded := html.UnescapeString(directory.Unescape(asciiEscapes.Replace(text)))
		if decoded == text {
			return
		}
		text = decoded
	}
}

const (
	digits     = "0123456789"
	hexLetters = "abcdefABCDEF"
)

// standsAlone reports whether text[start:end] is not just a part of a longer number, or of a hexadecimal ID such as a
// UUID. One in eleven such parts has a valid check digit, and would put the request in the wrong patient's access record.
func standsAlone(text string, start, end int) bool {
	const context = 8
	before, after := text[max(start-context, 0):start], text[end:min(end+context, len(text))]
	if strings.TrimRight(before, digits) != before || strings.TrimLeft(after, digits) != after {
		return false
	}
	left, right := strings.TrimRight(before, digits+hexLetters), strings.TrimLeft(after, digits+hexLetters)
	if len(before)+len(after)-len(left)-len(right) < 2 {
		return true
	}
	const otherLetters = "ghijklmnopqrstuvwxyzGHIJKLMNOPQRSTUVWXYZ"
	return strings.TrimRight(left, otherLetters) != left || strings.TrimLeft(right, otherLetters) != right
}

// numbersInQuery returns the NHS numbers in identifier parameters, including chained ones such as patient.identifier.
// Unlike url.ParseQuery, it does not skip malformed parameters, which the provider might accept.
func numbersInQuery(query string) (numbers []record.Subject) {
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' || r == ';' }) {
		name, value, _ := strings.Cut(directory.Unescape(strings.ReplaceAll(pair, "+", " ")), "=")
		if !strings.Contains(strings.ToLower(name), "identifier") {
			continue
		}
		for token := range strings.SplitSeq(value, ",") {
			if n, ok := numberInToken(token); ok {
				numbers = append(numbers, record.Subject(n))
			}
		}
	}
	return numbers
}

// numberInToken reads an NHS number that stands alone or follows its system and a bar.
func numberInToken(token string) (fhir.Number, bool) {
	bar := strings.LastIndexByte(token, '|')
	if bar > 0 && !strings.Contains(strings.ToLower(token[:bar]), "nhs-number") {
		return "", false
	}
	return fhir.ReadNumber(token[bar+1:])
}

// numberParameter is the parameter of a GP Connect operation that identifies the patient.
const numberParameter = "patientNHSNumber"

// numbersInBody returns every value of numberParameter in a Parameters resource, or none if that is malformed.
func numbersInBody(body []byte) (values []string) {
	body = bytes.TrimLeft(body, "\ufeff \t\r\n")
	if bytes.HasPrefix(body, []byte("<")) {
		return numbersInXML(body)
	}
	resource, err := fhir.ParseJSON(body)
	if err != nil {
		return nil
	}
	for _, p := range resource.Get("parameter").List() {
		if strings.EqualFold(p.Get("name").Str(), numberParameter) {
			values = append(values, p.Get("valueIdentifier").Get("value").Str())
		}
	}
	return values
}

// numbersInXML is numbersInBody for XML. It collects repeated elements and attributes, and rejects a DTD or a second
// root, so that the provider cannot read another number than the one that was checked.
func numbersInXML(body []byte) (values []string) {
	type primitive struct {
		Values []string `xml:"value,attr"`
	}
	var resource struct {
		Parameters []struct {
			Name       primitive `xml:"name"`
			Identifier primitive `xml:"valueIdentifier>value"`
		} `xml:"parameter"`
	}
	decoder := xml.NewDecoder(bytes.NewReader(body))
	if bytes.Contains(body, []byte("<!DOCTYPE")) || decoder.Decode(&resource) != nil || decoder.Decode(&struct{}{}) != io.EOF {
		return nil
	}
	for _, p := range resource.Parameters {
		if slices.ContainsFunc(p.Name.Values, func(name string) bool { return strings.EqualFold(name, numberParameter) }) {
			values = append(values, strings.Join(p.Identifier.Values, ","))
		}
	}
	return values
}
