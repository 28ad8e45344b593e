package batchtrace

import (
	"bytes"
	"crypto/sha256"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"vertebra/api/service"
)

// The codes of a file.
const (
	fileAnswered     = "00"
	fileNoCSV        = "01"
	fileBadReference = "02"
	fileBadWorkflow  = "03"
	fileBadCount     = "04"
	fileTooLong      = "06"
	fileRepeats      = "08"
	fileBadTime      = "09"
)

// The limits of a file. A row of 23 full fields has less than 10 KB.
const (
	maxRows      = 500_000
	maxFileBytes = 512 << 20
	maxRowBytes  = 64 << 10
)

// errNoCSV: the file is not CSV in UTF-8, or a row of it does not end.
var errNoCSV = errors.New("batchtrace: not CSV")

// rows reads the rows of a file.
type rows struct {
	csv *csv.Reader
	// budget is renewed for each row: the CSV reader holds a whole row, and a quote that is never closed makes one of the whole file.
	budget  *io.LimitedReader
	skipped int64
}

// openRows begins at an offset that rows.offset has returned. A byte order mark is skipped, and makes UTF-16 readable.
func openRows(file io.Reader, offset int64) (*rows, error) {
	text := transform.NewReader(file, unicode.BOMOverride(transform.Nop))
	if _, err := io.CopyN(io.Discard, text, offset); err != nil {
		return nil, err
	}
	r := &rows{budget: &io.LimitedReader{R: text}, skipped: offset}
	r.csv = csv.NewReader(r.budget)
	r.csv.FieldsPerRecord = -1
	return r, nil
}

// offset is where the next row begins.
func (r *rows) offset() int64 { return r.skipped + r.csv.InputOffset() }

// next returns the next row that is not blank, io.EOF behind the last, errNoCSV, or the error of the file itself.
func (r *rows) next() ([]string, error) {
	// The reader looks ahead, by another amount after each openRows. So a row is judged by its length, and the budget is wider.
	r.budget.N = 2 * maxRowBytes
	for from := r.offset(); ; {
		row, err := r.csv.Read()
		invalid := slices.ContainsFunc(row, func(field string) bool { return !utf8.ValidString(field) || strings.Contains(field, "\x00") })
		switch {
		case err != nil && err != io.EOF && !service.Is[*csv.ParseError](err) && !service.CannotUnpack(err):
			return nil, err
		case err != nil && err != io.EOF, invalid, r.offset()-from > maxRowBytes:
			return nil, errNoCSV
		case err != nil, len(row) > 1, strings.TrimSpace(row[0]) != "":
			return row, err
		}
	}
}

// survey is what is known of a file before its rows are answered.
type survey struct {
	Reference string `json:"reference"`
	Code      string `json:"code"`
	// Rows is how many will be answered, and Offset where the first of those begins that are not answered yet.
	Rows   int   `json:"rows"`
	Offset int64 `json:"offset"`
}

// surveyFile reads a whole file, unless it has a code other than fileAnswered before that.
func surveyFile(file io.Reader) (s survey, err error) {
	refuse := func(code string) (survey, error) { return survey{Reference: s.Reference, Code: code}, nil }
	in, err := openRows(file, 0)
	if err != nil {
		return s, err
	}
	header, err := in.next()
	if err == io.EOF || errors.Is(err, errNoCSV) || err == nil && len(header) < 4 {
		return refuse(fileNoCSV)
	}
	if err != nil {
		return s, err
	}
	s.Reference, s.Offset = clip(strings.TrimSpace(header[0])), in.offset()
	digits, prefixed := strings.CutPrefix(s.Reference, "MPTREQ_")
	count, badCount := strconv.ParseUint(strings.TrimSpace(header[3]), 10, 63)
	switch {
	case !prefixed || len(digits) != 14 || !isDigits(digits):
		return refuse(fileBadReference)
	case strings.TrimSpace(header[1]) != requestWorkflow:
		return refuse(fileBadWorkflow)
	case !isTime(strings.TrimSpace(header[2]), "20060102150405"):
		return refuse(fileBadTime)
	case badCount == nil && count > maxRows:
		return refuse(fileTooLong)
	}
	var references [][16]byte
	if badCount == nil {
		references = make([][16]byte, 0, count)
	}
	for {
		row, err := in.next()
		if err == io.EOF {
			break
		}
		switch s.Rows++; {
		case errors.Is(err, errNoCSV):
			return refuse(fileNoCSV)
		case err != nil:
			return s, err
		case s.Rows > maxRows, in.offset() > maxFileBytes:
			return refuse(fileTooLong)
		}
		if reference := strings.TrimSpace(row[0]); reference != "" {
			sum := sha256.Sum256([]byte(reference))
			references = append(references, [16]byte(sum[:]))
		}
	}
	slices.SortFunc(references, func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) })
	switch {
	case badCount != nil || count != uint64(s.Rows):
		return refuse(fileBadCount)
	case len(slices.Compact(references)) != len(references):
		return refuse(fileRepeats)
	}
	s.Code = fileAnswered
	return s, nil
}

func isDigits(text string) bool { return strings.Trim(text, "0123456789") == "" }

// isTime reports whether a text is a time in a layout of digits. time.Parse alone would take a fraction behind the seconds.
func isTime(text, layout string) bool {
	_, err := time.Parse(layout, text)
	return err == nil && len(text) == len(layout) && isDigits(text)
}

// appendRow appends a row of the reply.
func appendRow(to *bytes.Buffer, row ...string) {
	w := csv.NewWriter(to)
	_ = w.Write(row) // a bytes.Buffer does not fail
	w.Flush()
}
