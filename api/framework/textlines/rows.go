package textlines

import (
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	// ErrNotCSV means that the file is not CSV in UTF-8 or UTF-16, or has a row of more than MaxLineBytes.
	ErrNotCSV = errors.New("textlines: the file is not CSV in UTF-8 or UTF-16")
	// ErrTooLarge means that the file has too many bytes or lines.
	ErrTooLarge = errors.New("textlines: the file is too large")
)

const (
	// maxLines bounds the work for a file of blank lines. It is four times the number of rows in a spreadsheet.
	maxLines = 1 << 22
	// separators are the supported field separators, in order of preference.
	separators = ",;\t"
)

// Rows reads the rows of a CSV file with RFC 4180 quoting. Fields are separated by commas, semicolons or tabs: the
// first line that is not blank decides, or Excel's line "sep=;" does.
type Rows struct {
	source source
	// csv is nil until the separator is known.
	csv *csv.Reader
}

// NewRows returns a reader of the rows of a file that may have at most maxBytes.
func NewRows(file io.Reader, maxBytes int64) *Rows {
	return &Rows{source: source{lines: Open(file), maxBytes: maxBytes}}
}

// Next returns the next row that has any content, or io.EOF. Rows may differ in their number of fields. The other
// errors are ErrNotCSV, ErrTooLarge and those of the underlying reader.
func (r *Rows) Next() ([]string, error) {
	if err := r.start(); err != nil {
		return nil, err
	}
	for {
		r.source.rowBytes = 0
		row, err := r.csv.Read()
		switch _, malformed := errors.AsType[*csv.ParseError](err); {
		case malformed && r.source.err != nil && r.source.err != io.EOF: // the error has cut off a quoted field
			return nil, r.source.err
		case malformed:
			return nil, ErrNotCSV
		case err != nil:
			return nil, err
		case slices.ContainsFunc(row, func(field string) bool { return !isBlank([]byte(field)) }):
			return row, nil
		}
	}
}

// Offset returns where the next row begins, counted in bytes of UTF-8 without the byte order mark.
func (r *Rows) Offset() int64 { return r.source.offset }

// Terminated reports whether the row that Next has just returned had a line ending.
func (r *Rows) Terminated() bool { return r.source.terminated }

// Skip advances to an offset that Offset has returned for the same file, without parsing the rows before it.
func (r *Rows) Skip(offset int64) (err error) {
	if offset == 0 {
		return nil
	}
	for err = r.start(); err == nil; err = r.source.load() {
		if r.source.pending = nil; r.source.offset >= offset {
			return nil
		}
		r.source.rowBytes = 0
	}
	return err
}

// start reads the first line that is not blank, and chooses the separator.
func (r *Rows) start() error {
	if r.csv != nil {
		return nil
	}
	if err := r.source.load(); err != nil {
		return err
	}
	r.csv = csv.NewReader(&r.source)
	r.csv.FieldsPerRecord = -1
	line := string(r.source.pending)
	if named, ok := strings.CutPrefix(strings.Trim(line, "\" \n"), "sep="); ok && len(named) == 1 && strings.Contains(separators, named) {
		r.csv.Comma, r.source.pending = rune(named[0]), nil
		return nil
	}
	counts := map[rune]int{}
	for i, part := range strings.Split(line, `"`) {
		for _, separator := range separators {
			if i%2 == 0 { // outside quotes
				counts[separator] += strings.Count(part, string(separator))
			}
		}
	}
	for _, separator := range separators {
		if counts[separator] > counts[r.csv.Comma] {
			r.csv.Comma = separator
		}
	}
	return nil
}

// source feeds lines to the CSV reader, each ending in LF. Read never returns more than one line, so the CSV reader
// does not read ahead, and offset is the end of the row that it has returned.
type source struct {
	lines    *Reader
	maxBytes int64
	// pending is the unread part of the current line, and buffer is its storage.
	pending, buffer []byte
	// rowBytes is the length of the current row so far. Without a limit, an unclosed quote would make one row of the
	// whole file.
	rowBytes   int
	offset     int64
	terminated bool
	err        error
}

// Read implements io.Reader.
func (s *source) Read(b []byte) (int, error) {
	if len(s.pending) == 0 {
		if err := s.load(); err != nil {
			return 0, err
		}
	}
	n := copy(b, s.pending)
	s.pending, s.rowBytes = s.pending[n:], s.rowBytes+n
	return n, nil
}

// load makes the next line pending. Between rows it skips blank lines.
func (s *source) load() error {
	for s.err == nil {
		line, err := s.lines.Next()
		s.offset, s.terminated = s.offset+int64(len(line.Text)+line.EndingLength), line.EndingLength > 0
		switch at := s.lines.Position(); {
		case err != nil:
			s.err = err
		case at.Offset > s.maxBytes, at.Line > maxLines:
			s.err = ErrTooLarge
		case line.TooLong, s.rowBytes+len(line.Text) > MaxLineBytes, !utf8.Valid(line.Text), bytes.IndexByte(line.Text, 0) >= 0:
			s.err = ErrNotCSV
		case s.rowBytes > 0 || !isBlank(line.Text):
			s.buffer = append(append(s.buffer[:0], line.Text...), '\n')
			s.pending = s.buffer
			return nil
		}
	}
	return s.err
}

// isBlank reports whether the text has only white space and separators.
func isBlank(text []byte) bool {
	return !bytes.ContainsFunc(text, func(r rune) bool { return r != ',' && r != ';' && !unicode.IsSpace(r) })
}
