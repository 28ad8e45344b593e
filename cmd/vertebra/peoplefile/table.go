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

	"vertebra/api/framework/tabular"
	"vertebra/api/load"
)

// separators maps each cell separator to its name in messages.
var separators = map[rune]string{',': "commas", ';': "semicolons", '\t': "tabs", '|': "bars"}

// table reads a patient table in the format inferred from its first rows.
type table struct {
	file   *File
	comma  rune
	header header
	order  tabular.DateOrder
	// renamed maps column names to the fields that the user has chosen.
	renamed map[string]string
	rows    *tabular.Reader
	shape   *tabular.Shape
	dates   dateNumbers
	seen    firstRows
	// harmless has values that suggest no status.
	harmless map[string]bool
}

// openTable determines the separator, the header and the format of dates from the first rows.
func (f *File) openTable(o Options) error {
	sample, err := f.Text.Peek(sampleBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	hasMore := err == nil
	if whole := bytes.LastIndexAny(sample, "\r\n"); hasMore && whole > 0 {
		sample = sample[:whole]
	}
	if err := checkUTF8(bytes.NewReader(sample)); err != nil {
		return err
	}
	t := &table{file: f, order: o.Dates, seen: firstRows{}, dates: dateNumbers{map[field]bool{}, map[field]int64{}}}
	rows, isTable := tabular.NewReader(bytes.NewReader(sample)), false
	if t.comma, isTable = rows.Separator(); !isTable {
		return &KindError{"text, but neither JSON nor a table", "ask for the people as FHIR JSON or CSV"}
	}
	// Each entry is "column=field" or "column=".
	t.renamed = map[string]string{}
	for _, column := range o.Columns {
		at := strings.LastIndexByte(column, '=')
		if at < 1 || column[at+1:] != "" && tabular.FieldOf(column[at+1:]) == "" {
			return fmt.Errorf("--column: %q is not COLUMN=FIELD, such as 'Pat ID=NHS number'", column)
		}
		t.renamed[tabular.Heading(column[:at])] = column[at+1:]
	}
	if err := t.findHeader(rows); err != nil {
		return err
	}
	if t.order == "" {
		if t.order, err = t.header.orderOf(rows); err != nil {
			return err
		}
	}
	t.harmless = map[string]bool{}
	if err := t.survey(bytes.NewReader(sample), &numberCounts{}); err != nil {
		return err
	}
	if hasMore && !o.Rereadable {
		if err := t.header.checkStatusNames(); err != nil {
			return err
		}
	}
	f.table, f.Format = t, t.String()
	f.Columns, f.Split = nil, t.split
	for i, name := range t.header.names {
		if name != "" {
			f.Columns = append(f.Columns, Column{name, string(t.header.fields[i])})
		}
	}
	return f.declareFields(t.header)
}

// survey records the six-digit dates and the NHS numbers of all rows, and checks their unused columns.
func (t *table) survey(text io.Reader, numbers *numberCounts) error {
	for rows := tabular.NewReader(text); ; {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if row.Line <= t.header.line {
			continue
		}
		t.dates.observe(t.header, row)
		if n, err := tabular.NHSNumber(t.header.cell(row.Cells, tabular.FieldNumber)); err == nil {
			numbers.add(n)
		}
		if err := t.checkStatuses(row); err != nil {
			return err
		}
	}
}

// String describes the detected format.
func (t *table) String() string {
	text := fmt.Sprintf("a table of people, separated by %s, with its header in line %d", cmp.Or(separators[t.comma], string(t.comma)), t.header.line)
	switch t.order {
	case tabular.DayFirst:
		text += "; 3/4/1975 is 3 April"
	case tabular.MonthFirst:
		text += "; 3/4/1975 is 4 March"
	}
	return text
}

func (t *table) findHeader(rows *tabular.Reader) error {
	for range tabular.MaxTitles {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		h, named := headerOf(row, t.renamed)
		// A comment may name some columns, but a header may also begin with a column "#".
		isComment := named > 1 && strings.HasPrefix(row.Cells[0], "#") && !h.hasAny(tabular.FieldNumber)
		if named > 1 && !isComment {
			t.header = h
			// Reject missing and duplicate columns. Without a surname and a date of birth, a row with a wrong NHS number
			// would change another patient unnoticed.
			for _, needed := range []field{tabular.FieldNumber, tabular.FieldFamily, tabular.FieldBirth} {
				if !slices.Contains(h.fields, needed) {
					return &KindError{fmt.Sprintf("a table without a column for the %s", needed),
						fmt.Sprintf("rename the column, or use --column 'COLUMN=%s'; the header is line %d", needed, h.line)}
				}
			}
			for i, f := range h.fields {
				first := slices.Index(h.fields, f)
				if f != "" && first < i && !mayRepeat(f) {
					return &KindError{fmt.Sprintf("a table with two columns for the %s, %q and %q", f, h.names[first], h.names[i]),
						"leave one out with " + columnFlag(h.names[i], "")}
				}
			}
			return nil
		}
	}
	return &KindError{"a table without a recognised header", "name the columns in a line above: NHS number, Surname, First name, Date of birth, ..."}
}

// orderOf infers the date order from the unambiguous dates in the first rows. It assumes that the whole table uses one
// order, because it comes from one export.
func (h header) orderOf(rows *tabular.Reader) (tabular.DateOrder, error) {
	var order tabular.DateOrder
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
			shown := tabular.ImpliedOrder(cell)
			if shown != "" && order != "" && shown != order {
				return "", &KindError{"a table with dates of both orders, day first and month first", fmt.Sprintf("lines %d and %d do not go together; write the dates as 1975-04-23", since, row.Line)}
			}
			if shown != "" && order == "" {
				order, since = shown, row.Line
			}
			if _, err := tabular.Date(cell, ""); errors.Is(err, tabular.ErrOrder) && open == 0 {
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
	t.rows = tabular.NewReader(input)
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
		isPatient, err := t.isPatient(row)
		if err != nil {
			return load.Record{}, err
		}
		if !isPatient {
			continue
		}
		if err := t.checkStatuses(row); err != nil {
			return load.Record{}, err
		}
		t.file.counts.taken++
		record := load.Record{Line: row.Line, End: row.End}
		if err = t.shape.Check(row); err == nil {
			record.Text, err = t.convert(row)
		}
		if err != nil {
			record.Text, record.Fault = nil, err.Error()
		}
		return record, nil
	}
}

// isPatient reports whether a row must be loaded or reported, as opposed to a title, a total or a repeated header. It
// returns an error for a header with other columns, because the rows below it would be misread. Following that header
// would not be safe either: the order of dates was inferred from the first export.
func (t *table) isPatient(row tabular.Row) (bool, error) {
	switch {
	case row.Line <= t.header.line:
		t.shape = tabular.NewShape(len(t.header.cells), t.rows.Sample())
		return false, nil
	case row.Fault != nil || t.header.hasNumber(row):
		return true, nil
	}
	later, isHeader := t.header.laterHeader(row, t.renamed)
	isRepeat := slices.Equal(row.Cells, t.header.cells) || len(row.Cells) > 1 && later.hasSameFields(t.header)
	switch {
	case isRepeat:
		t.shape = tabular.NewShape(len(row.Cells), t.rows.Sample())
	case isHeader:
		return false, &KindError{fmt.Sprintf("a table with a second header in line %d, whose columns differ", row.Line),
			"nothing below that line was read, so load each part as a file of its own"}
	case t.header.hasNameOrBirth(row), t.shape.IsCutOff(row) && !row.IsRemark():
		return true, nil
	}
	if t.file.counts.rows++; t.file.counts.rows == 1 {
		t.file.counts.firstRow = row.Line
	}
	return false, nil
}

// convert returns the Patient of a row as JSON, or the reason why the row is skipped.
func (t *table) convert(r tabular.Row) ([]byte, error) {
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

// cell returns a row's cell for a field, or "" if the row ends before it.
func (h header) cell(cells []string, f field) string {
	if i := slices.Index(h.fields, f); i >= 0 && i < len(cells) {
		return cells[i]
	}
	return ""
}

// hasNumber reports whether a row has an NHS number, even one that a spreadsheet has rounded.
func (h header) hasNumber(r tabular.Row) bool {
	_, err := tabular.NHSNumber(h.cell(r.Cells, tabular.FieldNumber))
	return err == nil || errors.Is(err, tabular.ErrRounded)
}

func (h header) hasNameOrBirth(r tabular.Row) bool {
	return tabular.Trim(h.cell(r.Cells, tabular.FieldFamily)) != "" || tabular.Trim(h.cell(r.Cells, tabular.FieldBirth)) != ""
}
