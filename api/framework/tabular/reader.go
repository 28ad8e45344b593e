package tabular

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/api/framework/textlines"
)

// Errors that end the reading of a file that was sent to a mailbox.
var (
	ErrNotCSV   = errors.New("tabular: the file is not CSV in UTF-8 or UTF-16")
	ErrTooLarge = errors.New("tabular: the file is too large")
)

// The faults of a row that could not be split into cells.
var (
	ErrLongRow = errors.New("the line is too long for a row")
	ErrNotUTF8 = errors.New("not UTF-8: save the table as CSV UTF-8, or use --encoding windows-1252 if Windows wrote it")
	ErrQuotes  = errors.New("a quotation mark is missing, or one too many")
)

const (
	// maxLines bounds the work for a mailbox file of blank lines. It is four times the number of rows in a spreadsheet.
	maxLines = 1 << 22
	// sampleRows and sampleBytes limit how far a Reader looks ahead.
	sampleRows, sampleBytes = 200, 256 << 10
)

// Row is a row of a table that has some content.
type Row struct {
	Cells []string
	// If set, Fault is the reason why the row has no cells.
	Fault error
	// Line is the line on which the row begins, counted from 1.
	Line int64
	// End is the offset in the input at which the row ends. The checkpoints of loads store it.
	End int64
	// Terminated is set if the row has a line ending.
	Terminated bool
	// bareQuotes is set if the row has quotation marks inside a cell, so that it may have been split wrongly.
	bareQuotes bool
	// textEnd is the value of Reader.Offset after the row.
	textEnd int64
}

// isEmpty reports whether the row has neither content nor a fault.
func (r Row) isEmpty() bool { return r.Fault == nil && !slices.ContainsFunc(r.Cells, hasContent) }

// line is a line that has been read ahead.
type line struct {
	text                 []byte
	fault                error
	number, end, textEnd int64
	terminated           bool
}

// Reader reads the rows of a table with RFC 4180 quoting.
//
// The input passes through two queues. lines holds what was read to choose the separator or to find the end of a quoted
// cell, and rows holds what Sample has parsed. An error of the input is returned once both are empty.
type Reader struct {
	in *textlines.Reader
	// maxBytes is set for a mailbox file only.
	maxBytes int64
	// separator is 0 until the first rows have been read. detected is false if they have only one column.
	separator rune
	detected  bool
	// decimals is set by ExpectDecimals.
	decimals bool
	lines    []line
	rows     []Row
	err      error
	// read and offset count the text that has been read and returned, in the unit of Offset.
	read, offset int64
	// parsed is the buffer that encoding/csv reads from.
	parsed *bufio.Reader
}

// NewReader returns a Reader for the UTF-8 text of a file that an operator has passed to a command. Cells are separated
// by commas, semicolons, tabs or bars, and a title may precede the table. A malformed row does not affect the others.
func NewReader(text io.Reader) *Reader {
	return &Reader{in: textlines.OpenUTF8(text), parsed: bufio.NewReader(nil)}
}

// NewMailboxReader returns a Reader for a file of at most maxBytes that was sent to a service's mailbox. Its first row
// determines whether cells are separated by commas, semicolons or tabs. A malformed row ends the file with ErrNotCSV.
//
// A job that one node has begun may be continued by a node of another release, so both must read the same rows.
func NewMailboxReader(file io.Reader, maxBytes int64) *Reader {
	return &Reader{in: textlines.Open(file), parsed: bufio.NewReader(nil), maxBytes: maxBytes}
}

// ExpectDecimals tells a new Reader that cells may have decimal commas, as in "a;1,5;2,5". It then prefers any other
// separator that splits the rows as well as a comma does.
func (r *Reader) ExpectDecimals() { r.decimals = true }

func (r *Reader) isMailbox() bool { return r.maxBytes > 0 }

// Next returns the next row that has any content, or io.EOF. Other errors are those of the input and, for a mailbox
// file, ErrNotCSV and ErrTooLarge.
func (r *Reader) Next() (Row, error) {
	if len(r.rows) == 0 {
		if err := r.queueRow(); err != nil {
			return Row{}, err
		}
	}
	row := r.rows[0]
	r.rows, r.offset = r.rows[1:], row.textEnd
	return row, nil
}

// Sample returns the next rows without consuming them. The result is valid until the next call of a method.
func (r *Reader) Sample() []Row {
	for len(r.rows) < sampleRows && (len(r.rows) == 0 || r.rows[len(r.rows)-1].End-r.rows[0].End < sampleBytes) {
		if r.queueRow() != nil { // Next returns the error when it gets there
			break
		}
	}
	return r.rows
}

// Offset returns the end of the row that Next returned last, in bytes of UTF-8 without byte order marks. The jobs of
// services store it.
func (r *Reader) Offset() int64 { return r.offset }

// Skip advances a new Reader to an offset that Offset has returned for the same file, without parsing the rows before it.
func (r *Reader) Skip(offset int64) error {
	r.Separator()
	for r.offset < offset {
		l, err := r.line(0)
		if err != nil {
			return err
		}
		r.lines, r.offset = r.lines[1:], l.textEnd
	}
	return nil
}

// queueRow parses the next row that has any content.
func (r *Reader) queueRow() error {
	r.Separator()
	for {
		row, lines, err := r.rowAt(0, r.separator)
		if err != nil {
			return err
		}
		if row.Fault != nil && r.isMailbox() {
			return ErrNotCSV
		}
		r.lines = r.lines[lines:]
		if !row.isEmpty() {
			r.rows = append(r.rows, row)
			return nil
		}
	}
}

// line returns the line at an index of r.lines, which it reads first if necessary.
func (r *Reader) line(index int) (line, error) {
	for index >= len(r.lines) {
		if r.err != nil {
			return line{}, r.err
		}
		next, err := r.in.Next()
		at := r.in.Position()
		r.read += int64(len(next.Text) + next.EndingLength)
		l := line{number: at.Line, end: at.Offset, textEnd: r.read, terminated: next.EndingLength > 0}
		switch {
		case err != nil:
			r.err = err
			continue
		case r.isMailbox() && (at.Offset > r.maxBytes || at.Line > maxLines):
			r.err = ErrTooLarge
			continue
		case next.TooLong:
			l.fault = ErrLongRow
		case !utf8.Valid(next.Text), r.isMailbox() && bytes.IndexByte(next.Text, 0) >= 0:
			l.fault = ErrNotUTF8
		default:
			l.text = bytes.Clone(next.Text)
		}
		r.lines = append(r.lines, l)
	}
	return r.lines[index], nil
}

// Separator returns the separator of the cells, and reports whether the first rows have several columns. It is the one
// that a first line such as "sep=;" declares, or else the one that splits the most rows into equally many cells.
func (r *Reader) Separator() (separator rune, detected bool) {
	if r.separator != 0 {
		return r.separator, r.detected
	}
	candidates, rows := ",;\t|", 50
	if r.isMailbox() {
		candidates, rows = MailboxSeparators, 1
	}
	if r.decimals {
		candidates = candidates[1:] + ","
	}
	first, err := r.line(0)
	for err == nil && first.fault == nil && !hasContent(string(first.text)) {
		r.lines = r.lines[1:]
		first, err = r.line(0)
	}
	if declared := declaredSeparator(first.text); declared != 0 && (!r.isMailbox() || strings.ContainsRune(candidates, declared)) {
		r.lines, r.separator, r.detected = r.lines[1:], declared, true
		return r.separator, true
	}
	best := 0
	for _, candidate := range candidates {
		if score := r.score(candidate, rows); score > best {
			best, r.separator, r.detected = score, candidate, true
		}
	}
	r.separator = cmp.Or(r.separator, ',')
	return r.separator, r.detected
}

// declaredSeparator returns the separator in Excel's line "sep=;", or 0 for any other line.
func declaredSeparator(text []byte) rune {
	const prefix = "sep="
	text = bytes.TrimLeft(text, `" `)
	if len(text) <= len(prefix) || !strings.EqualFold(string(text[:len(prefix)]), prefix) {
		return 0
	}
	if c := text[len(prefix)]; c != '"' && c < utf8.RuneSelf {
		return rune(c)
	}
	return 0
}

// score returns how many separators the next rows have, counting only the rows of the most productive width.
func (r *Reader) score(separator rune, rows int) (best int) {
	totals := map[int]int{}
	for index := 0; rows > 0 && (index == 0 || r.lines[index-1].end-r.lines[0].end < sampleBytes); rows-- {
		row, lines, err := r.rowAt(index, separator)
		if err != nil {
			break
		}
		index += lines
		if width := len(row.Cells); width > 1 {
			totals[width] += width - 1
			best = max(best, totals[width])
		}
	}
	return best
}

// hasContent reports whether text has anything but white space and the separators of an empty row.
func hasContent(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r != ',' && r != ';' && !unicode.IsSpace(r) })
}
