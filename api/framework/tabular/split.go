package tabular

import (
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"

	"vertebra/api/framework/textlines"
)

// maxRowLines limits the lines that the quoted cells of a row may span in a command's file. It bounds the work that each
// unclosed quotation mark causes. A mailbox file needs no such limit, because it ends at the first.
const maxRowLines = 100

// rowAt parses the row that begins at an index of r.lines, and returns the number of its lines. A quotation mark that is
// never closed spoils only its own line.
func (r *Reader) rowAt(index int, separator rune) (row Row, lines int, err error) {
	first, err := r.line(index)
	if err != nil {
		return Row{}, 0, err
	}
	row, lines = Row{Line: first.number, Fault: first.fault}, 1
	if row.Fault == nil {
		var invalid error
		switch row.Cells, invalid = r.split(first.text, separator); {
		case invalid == nil:
		case isOpen(invalid, first.text):
			if row.Cells, lines, err = r.splitLines(index, separator); err != nil {
				return Row{}, 0, err
			}
		case !r.isMailbox(): // as in 5" pipe or The "Old" Mill
			row.Cells, _ = r.parse(first.text, separator, true, true)
			row.bareQuotes = true
		}
		if row.Cells == nil {
			row.Fault, lines = ErrQuotes, 1
		}
	}
	last := r.lines[index+lines-1]
	row.End, row.textEnd, row.Terminated = last.end, last.textEnd, last.terminated
	return row, lines, nil
}

// splitLines splits a row whose first line ends inside a quoted cell. It returns no cells if the row is malformed.
func (r *Reader) splitLines(index int, separator rune) (cells []string, lines int, err error) {
	whole := slices.Clone(r.lines[index].text)
	// A cell is open for as long as the number of quotation marks is odd.
	for lines = 1; ; {
		next, err := r.line(index + lines)
		if err != nil && err != io.EOF {
			return nil, 0, err
		}
		whole, lines = append(append(whole, '\n'), next.text...), lines+1
		if err != nil || next.fault != nil || len(whole) > textlines.MaxLineBytes || lines > maxRowLines && !r.isMailbox() {
			return nil, 0, nil
		}
		if bytes.Count(next.text, []byte(`"`))%2 == 1 {
			cells, _ = r.split(whole, separator)
			return cells, lines, nil
		}
	}
}

// split splits the text of a row. A command's file may have spaces before a quoted cell.
func (r *Reader) split(text []byte, separator rune) ([]string, error) {
	if bytes.IndexByte(text, '"') < 0 {
		return strings.Split(string(text), string(separator)), nil
	}
	return r.parse(text, separator, !r.isMailbox(), false)
}

// parse calls encoding/csv. That allocates no buffer, because csv.NewReader uses a bufio.Reader as it is.
func (r *Reader) parse(text []byte, separator rune, trim, lazy bool) ([]string, error) {
	r.parsed.Reset(bytes.NewReader(text))
	reader := csv.NewReader(r.parsed)
	reader.Comma, reader.FieldsPerRecord, reader.LazyQuotes = separator, -1, lazy
	reader.TrimLeadingSpace = trim && separator != '\t' // a tab counts as a space
	cells, err := reader.Read()
	if err != nil {
		return nil, err
	}
	return cells, nil
}

// isOpen reports whether parsing a line failed only because a quoted cell is still open at its end.
func isOpen(err error, text []byte) bool {
	fault, ok := errors.AsType[*csv.ParseError](err)
	return ok && errors.Is(fault.Err, csv.ErrQuote) && fault.Column > len(text)
}
