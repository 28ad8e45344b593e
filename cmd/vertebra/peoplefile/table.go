package peoplefile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"vertebra/api/load"
	"vertebra/cmd/vertebra/textfile"
)

// maxTitles limits the number of rows searched for the header.
const maxTitles = 30

// separators maps each cell separator to its name in messages.
var separators = map[rune]string{',': "commas", ';': "semicolons", '\t': "tabs", '|': "bars"}

// table reads a patient table in the format inferred from its first rows.
type table struct {
	file   *File
	comma  rune
	header header
	order  DateOrder
	rows   *textfile.RowReader
	// options are those with which the file was opened.
	options Options
	dates   dateNumbers
	seen    firstRows
}

// openTable determines the separator, the header and the format of dates from the first rows.
func (f *File) openTable(o Options) error {
	sample, err := f.Text.Peek(sampleBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if whole := bytes.LastIndexAny(sample, "\r\n"); err == nil && whole > 0 {
		sample = sample[:whole]
	}
	encoded := encodingCounts{line: 1}
	encoded.count(sample, false)
	if err := encoded.fault(); err != nil {
		return err
	}
	t := &table{file: f, order: o.Dates, options: o, seen: firstRows{}, dates: dateNumbers{map[field]bool{}, map[field]int64{}}}
	if t.comma = textfile.Separator(sample); t.comma == 0 {
		return &KindError{"text, but neither JSON nor a table", "ask for the people as FHIR JSON or CSV"}
	}
	// Each entry is "column=field" or "column=".
	renamed := map[string]string{}
	for _, column := range o.Columns {
		at := strings.LastIndexByte(column, '=')
		if at < 1 || column[at+1:] != "" && fieldOf(column[at+1:]) == "" {
			return fmt.Errorf("--column: %q is not COLUMN=FIELD, such as 'Pat ID=NHS number'", column)
		}
		renamed[plain(column[:at])] = column[at+1:]
	}
	rows := textfile.NewRowReader(bufio.NewReader(bytes.NewReader(sample)), t.comma)
	if err := t.findHeader(rows, renamed); err != nil {
		return err
	}
	if t.order == "" {
		if t.order, err = t.header.orderOf(rows); err != nil {
			return err
		}
	}
	if err := t.dates.observeAll(t.header, textfile.NewRowReader(bufio.NewReader(bytes.NewReader(sample)), t.comma)); err != nil {
		return err
	}
	f.table, f.Format = t, t.String()
	f.Columns, f.Split = nil, t.split
	for i, name := range t.header.cells {
		if strings.TrimSpace(name) != "" {
			f.Columns = append(f.Columns, Column{strings.TrimSpace(name), string(t.header.fields[i])})
		}
	}
	return nil
}

// String describes the detected format.
func (t *table) String() string {
	text := fmt.Sprintf("a table of people, separated by %s, with its header in line %d", cmp.Or(separators[t.comma], string(t.comma)), t.header.line)
	switch t.order {
	case DayFirst:
		text += "; 3/4/1975 is 3 April"
	case MonthFirst:
		text += "; 3/4/1975 is 4 March"
	}
	return text
}

func (t *table) findHeader(rows *textfile.RowReader, renamed map[string]string) error {
	for range maxTitles {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if h, ok := headerOf(row, renamed); ok {
			t.header = h
			// Reject missing and duplicate columns. A row replaces the whole record, so a table without surnames would
			// erase every patient's surname.
			for _, needed := range []field{fieldNumber, fieldFamily, fieldBirth} {
				if !slices.Contains(h.fields, needed) {
					return &KindError{fmt.Sprintf("a table without a column for the %s", needed),
						fmt.Sprintf("rename the column, or use --column 'COLUMN=%s'; the header is line %d", needed, h.line)}
				}
			}
			for i, f := range h.fields {
				first := slices.Index(h.fields, f)
				if f != "" && first < i && f != fieldPhone && f != fieldMobile && f != fieldEmail {
					return &KindError{fmt.Sprintf("a table with two columns for the %s, %q and %q", f, h.cells[first], h.cells[i]),
						fmt.Sprintf("leave one out with --column '%s='", h.cells[i])}
				}
			}
			return nil
		}
	}
	return &KindError{"a table without a recognised header", "name the columns in a line above: NHS number, Surname, First name, Date of birth, ..."}
}

// orderOf infers the date order from the unambiguous dates in the first rows. It assumes that the whole table uses one
// order, because it comes from one export.
func (h header) orderOf(rows *textfile.RowReader) (DateOrder, error) {
	var order DateOrder
	var open, since int64
	for {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", err
		}
		for i, cell := range row.Cells {
			if i >= len(h.fields) || !isDateField(h.fields[i]) {
				continue
			}
			text, _ := clean(cell) // the error is reported when the row is loaded
			shown := impliedOrder(code(text))
			if shown != "" && order != "" && shown != order {
				return "", &KindError{"a table with dates of both orders, day first and month first", fmt.Sprintf("lines %d and %d do not go together; write the dates as 1975-04-23", since, row.Line)}
			}
			if shown != "" && order == "" {
				order, since = shown, row.Line
			}
			if _, err := readDate(code(text), ""); errors.Is(err, errOrder) && open == 0 {
				open = row.Line
			}
		}
	}
	if order == "" && open > 0 {
		return "", &KindError{"a table whose dates may be day or month first", fmt.Sprintf("line %d is the first of them; use --dates dmy or --dates mdy", open)}
	}
	return order, nil
}

func (t *table) split(input *bufio.Reader) func() (load.Record, error) {
	t.rows = textfile.NewRowReader(input, t.comma)
	return t.next
}

// next returns the record of the next row that describes a patient.
func (t *table) next() (load.Record, error) {
	for {
		row, err := t.rows.Next()
		if errors.Is(err, io.EOF) {
			return load.Record{}, t.file.endError()
		}
		if err != nil {
			return load.Record{}, err
		}
		if row.Line <= t.header.line || row.Fault == "" && t.header.hasNoPatient(row) {
			if row.Line > t.header.line && strings.TrimSpace(strings.Join(row.Cells, "")) != "" {
				if t.file.counts.rows++; t.file.counts.rows == 1 {
					t.file.counts.firstRow = row.Line
				}
			}
			continue
		}
		t.file.counts.taken++
		record := load.Record{Line: row.Line, End: row.End, Fault: row.Fault}
		if record.Fault == "" {
			record.Fault = t.header.lengthFault(row)
		}
		if record.Fault == "" {
			if record.Text, err = t.convert(row); err != nil {
				record.Text, record.Fault = nil, err.Error()
			}
		}
		return record, nil
	}
}

// convert returns the Patient of a row as JSON, or the reason why the row is skipped.
func (t *table) convert(r textfile.Row) ([]byte, error) {
	t.dates.observe(t.header, r)
	if err := t.dates.check(t.header, r); err != nil {
		return nil, err
	}
	p, err := t.header.patient(r.Cells, t.order)
	if err != nil {
		return nil, err
	}
	if err := t.seen.check(p, r.Line); err != nil {
		return nil, err
	}
	return p.encode()
}

// hasNoPatient reports whether a row describes no patient, such as an empty row, a total or a repeated header.
func (h header) hasNoPatient(r textfile.Row) bool {
	if slices.Equal(r.Cells, h.cells) {
		return true
	}
	for i, cell := range r.Cells {
		if i >= len(h.fields) {
			break
		}
		text, err := clean(cell)
		switch h.fields[i] {
		case fieldFamily, fieldBirth:
			if text != "" || err != nil {
				return false
			}
		case fieldNumber:
			if _, err := readNumber(text); err == nil || errors.Is(err, errRounded) {
				return false
			}
		}
	}
	return true
}

// lengthFault returns a message if a row's values may be in the wrong columns, or "" otherwise. A row may be shorter
// than the header, because spreadsheets omit trailing empty cells.
func (h header) lengthFault(r textfile.Row) string {
	for i := len(h.cells); i < len(r.Cells); i++ {
		if strings.TrimSpace(r.Cells[i]) != "" {
			return "it has more cells than the header: put quotation marks around values that contain the separator"
		}
	}
	if r.BareQuotes && len(r.Cells) != len(h.cells) {
		return textfile.MisquotedRow
	}
	return ""
}
