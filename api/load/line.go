package load

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// line is one line of the input.
type line struct {
	// number counts from 1. For entry, see [Record].
	number, entry int64
	// end is the input offset after the newline.
	end int64
	// text is the line without newline; nil when it has a fault or is blank.
	text []byte
	// subject identifies the patient, pointer or vaccination, or is empty if unknown.
	subject string
	// If set, fault is the reason why the line cannot be sent.
	fault string
	// If set, check is an NHS number to read instead of loading the line.
	check string
	// serverErrors counts the internal server errors for this line.
	serverErrors int
}

// lineSource is an input, line by line until io.EOF.
type lineSource interface{ next() (line, error) }

// preparedLines applies Options.Prepare to another source.
type preparedLines struct {
	lineSource
	prepare func(text []byte) ([]byte, error)
}

func (p *preparedLines) next() (line, error) {
	l, err := p.lineSource.next()
	if err != nil || l.text == nil {
		return l, err
	}
	if l.text, err = p.prepare(l.text); err != nil {
		l.text, l.subject, l.fault = nil, "", err.Error()
		return l, nil
	}
	l.subject = subjectOf(l.text)
	return l, nil
}

// lineReader cuts the input into lines. A line over the limit costs no more memory
// than the limit.
type lineReader struct {
	input *bufio.Reader
	limit int
	// number and offset are those of the last line read.
	number, offset int64
}

// next returns the next line that is not blank, or io.EOF. The last line needs no
// newline.
func (r *lineReader) next() (line, error) {
	for {
		text, over, err := r.read()
		if err != nil {
			return line{}, err
		}
		l := line{number: r.number, end: r.offset}
		if over {
			l.fault = fmt.Sprintf("over %d bytes", r.limit)
			return l, nil
		}
		text = bytes.TrimSpace(text)
		if r.number == 1 {
			text = bytes.TrimPrefix(text, []byte("\ufeff"))
		}
		if len(text) == 0 {
			continue
		}
		if l.fault = faultOf(text); l.fault == "" {
			l.text, l.subject = text, subjectOf(text)
		}
		return l, nil
	}
}

// read returns one raw line as its own copy, or over when it was longer than the
// limit; the rest of such a line is skipped.
func (r *lineReader) read() (text []byte, over bool, err error) {
	for {
		part, err := r.input.ReadSlice('\n')
		r.offset += int64(len(part))
		if over = over || len(text)+len(part) > r.limit+1; over {
			text = nil
		} else {
			text = append(text, part...)
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF) && (len(text) > 0 || over):
		case err != nil:
			return nil, false, err
		}
		r.number++
		text = bytes.TrimSuffix(text, []byte("\n"))
		return text, over || len(text) > r.limit, nil
	}
}

// faultOf returns why text is malformed, or "". It makes only cheap checks; the server validates fully.
func faultOf(text []byte) string {
	switch {
	case !utf8.Valid(text):
		return "not UTF-8"
	case !gjson.ValidBytes(text):
		return "not JSON"
	}
	return ""
}

// subjectOf returns a line's ordering key. For a Patient, whether bare, wrapped or in a Bundle, that is the NHS number.
// Other lines use their own identifiers, so they are unordered relative to the patient. The server
// determines the real subject.
func subjectOf(text []byte) string {
	if id := gjson.GetBytes(text, "resource.id"); id.Exists() {
		return id.String()
	}
	switch gjson.GetBytes(text, "resourceType").String() {
	case "DocumentReference":
		return "pointer/" + gjson.GetBytes(text, "id").String()
	case PrescriptionHistory, AccessHistory:
		return "history/" + gjson.GetBytes(text, "id").String()
	case "Immunization":
		identifier := gjson.GetBytes(text, "identifier.0")
		return vaccinationPrefix + identifier.Get("system").String() + "|" + identifier.Get("value").String()
	case "Bundle":
		return gjson.GetBytes(text, `entry.#(resource.resourceType=="Patient").resource.identifier.#(system=="https://fhir.nhs.uk/Id/nhs-number").value`).String()
	}
	if id := gjson.GetBytes(text, "id").String(); len(id) == nhsNumberLength {
		return id
	}
	number := gjson.GetBytes(text, `identifier.#(system=="https://fhir.nhs.uk/Id/nhs-number").value`).String()
	return strings.ReplaceAll(cmp.Or(number, gjson.GetBytes(text, "id").String()), " ", "")
}

const (
	nhsNumberLength   = 10
	vaccinationPrefix = "vaccination/"
)

// operation returns the operation that loads, previews or checks the line.
func (l *line) operation(o *Options) *vertebrav1.Operation {
	if l.check != "" {
		return &vertebrav1.Operation{Operation: &vertebrav1.Operation_Get{
			Get: &vertebrav1.Selection{NhsNumber: l.check, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}},
		}}
	}
	put := &vertebrav1.PutPerson{Json: l.text, Force: o.Force}
	if o.Preview {
		preview := &vertebrav1.PreviewPerson{Put: put}
		return &vertebrav1.Operation{Operation: &vertebrav1.Operation_PreviewPerson{PreviewPerson: preview}}
	}
	return &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: put}}
}
