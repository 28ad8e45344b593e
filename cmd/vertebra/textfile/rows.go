package textfile

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"strings"
	"unicode/utf8"
)

// maxRowBytes limits the size of a row, and maxRowLines the number of lines that its quoted cells may span.
const (
	maxRowBytes = 64 << 10
	maxRowLines = 100
)

// RowReader reads the rows of a CSV table with the line endings of any system. A quotation mark that is never closed
// spoils only its own line, not the rest of the file.
type RowReader struct {
	in    *bufio.Reader
	comma rune
	// line is the number of lines in the rows returned so far, and offset the number of bytes read.
	line, offset int64
	// ahead holds the lines that were read while looking for the end of a row.
	ahead []textLine
	// parsed is the buffer that encoding/csv reads from. It is reused for every row.
	parsed *bufio.Reader
}

// textLine is a line without its line ending.
type textLine struct {
	text []byte
	// end is the offset of the next line.
	end int64
	// over is set if the line was cut off at maxRowBytes.
	over bool
}

// Row is one row of a table.
type Row struct {
	Cells []string
	// Line is the line on which the row begins, and End the offset of the next row.
	Line, End int64
	// If set, Fault is the reason why the row could not be read.
	Fault string
	// BareQuotes is set if the row has quotation marks inside a cell. Such a row may have been split wrongly unless it has
	// as many cells as the header.
	BareQuotes bool
}

// NewRowReader returns a reader of the rows of UTF-8 text whose cells are separated by comma.
func NewRowReader(in *bufio.Reader, comma rune) *RowReader {
	return &RowReader{in: in, comma: comma, parsed: bufio.NewReader(nil)}
}

// Next returns the next row, which may be empty, or io.EOF.
func (r *RowReader) Next() (Row, error) {
	first, err := r.take(0)
	if err != nil {
		return Row{}, err
	}
	found, lines := Row{Line: r.line + 1, End: first.end}, 1
	switch {
	case first.over:
		found.Fault = "the line is too long for a row"
	case !utf8.Valid(first.text):
		found.Fault = "not UTF-8: save the table as CSV UTF-8, or use --encoding windows-1252 if Windows wrote it"
	default:
		found.Cells, lines, err = r.parse(first.text)
		if errors.Is(err, csv.ErrQuote) || errors.Is(err, csv.ErrBareQuote) {
			found.Cells, found.BareQuotes, err = r.parseMarked(first.text)
		}
		if errors.Is(err, errMark) {
			found.Fault, err = err.Error(), nil
		}
	}
	if err != nil {
		return Row{}, err
	}
	found.End = r.ahead[lines-1].end
	r.ahead = r.ahead[lines:]
	r.line += int64(lines)
	return found, nil
}

// MisquotedRow is the Fault of a row whose quotation marks do not pair up.
const MisquotedRow = "a quotation mark is missing, or one too many"

var errMark = errors.New(MisquotedRow)

// parse parses the row that begins with text, reading further lines while a quoted cell is open.
func (r *RowReader) parse(text []byte) (cells []string, lines int, err error) {
	for whole, lines := text, 1; ; lines++ {
		cells, err = r.split(whole, false)
		if err == nil {
			return cells, lines, nil
		}
		if !isOpen(err, whole) || lines == maxRowLines || len(whole) > maxRowBytes {
			return nil, 1, err
		}
		more, ended := r.take(lines)
		if errors.Is(ended, io.EOF) || more.over || !utf8.Valid(more.text) {
			return nil, 1, err
		}
		if ended != nil {
			return nil, 1, ended
		}
		whole = append(append(whole[:len(whole):len(whole)], '\n'), more.text...)
	}
}

// parseMarked parses a row that has quotation marks inside a cell, as in 5" pipe or The "Old" Mill.
func (r *RowReader) parseMarked(text []byte) (cells []string, marked bool, err error) {
	if _, err := r.split(text, false); isOpen(err, text) {
		return nil, false, errMark
	}
	cells, err = r.split(text, true)
	return cells, true, err
}

// isOpen reports whether parsing failed only because a quoted cell is still open at the end of the text.
func isOpen(err error, text []byte) bool {
	var fault *csv.ParseError
	last := text[bytes.LastIndexByte(text, '\n')+1:]
	return errors.As(err, &fault) && errors.Is(fault.Err, csv.ErrQuote) && fault.Column > len(last)
}

// split parses one row. It allocates no buffer, because csv.NewReader uses a bufio.Reader as it is.
func (r *RowReader) split(text []byte, lazy bool) ([]string, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, nil
	}
	r.parsed.Reset(bytes.NewReader(text))
	reader := csv.NewReader(r.parsed)
	reader.Comma, reader.FieldsPerRecord, reader.LazyQuotes = r.comma, -1, lazy
	reader.TrimLeadingSpace = r.comma != '\t' // a tab counts as a space
	return reader.Read()
}

// take returns the line at an index of r.ahead, reading it first if necessary.
func (r *RowReader) take(place int) (textLine, error) {
	if place < len(r.ahead) {
		return r.ahead[place], nil
	}
	line, err := r.read()
	if err != nil {
		return textLine{}, err
	}
	r.ahead = append(r.ahead, line)
	return line, nil
}

// read reads a line up to \n, \r\n or \r.
func (r *RowReader) read() (textLine, error) {
	var line textLine
	for begun := false; ; begun = true {
		c, err := r.in.ReadByte()
		if errors.Is(err, io.EOF) && begun {
			break
		}
		if err != nil {
			return line, err
		}
		r.offset++
		if c == '\r' {
			if next, err := r.in.Peek(1); err == nil && next[0] == '\n' {
				continue
			}
		}
		if c == '\n' || c == '\r' {
			break
		}
		if len(line.text) < maxRowBytes {
			line.text = append(line.text, c)
		} else {
			line.over = true
		}
	}
	line.end = r.offset
	return line, nil
}

// Separator returns the separator of a table that begins with sample, or 0 if the text is not a table. It is the one
// that a first line such as "sep=;" declares, or else the one that splits the most lines into equally many cells.
func Separator(sample []byte) (comma rune) {
	if rest, declared := strings.CutPrefix(strings.ToLower(string(sample[:min(len(sample), 5)])), "sep="); declared && rest != "" {
		return rune(rest[0])
	}
	best := 0
	for _, candidate := range []rune{',', ';', '\t', '|'} {
		rows := NewRowReader(bufio.NewReader(bytes.NewReader(sample)), candidate)
		counts := map[int]int{}
		for range 50 {
			row, err := rows.Next()
			if err != nil {
				break
			}
			if n := len(row.Cells); n > 1 {
				counts[n] += n - 1
				if counts[n] > best {
					best, comma = counts[n], candidate
				}
			}
		}
	}
	return comma
}
