package peoplefile

import (
	"errors"
	"fmt"
	"strings"

	"vertebra/api/framework/tabular"
)

// A spreadsheet removes the leading zero from a six-digit date, so 010175 (1 January 1975) becomes 10175. That is also
// the spreadsheet's serial number for 9 November 1927. Only the other rows show which of the two a table means.

var errLostZero = errors.New(
	"may be a six-digit date without its leading zero, because the table has such dates: write it as 1975-04-23")

// dateNumbers tracks the dates in a table that are written as plain numbers.
type dateNumbers struct {
	// sixDigit contains the date columns in which a six-digit date was found.
	sixDigit map[field]bool
	// firstSerial is the first line of each column in which a number was accepted as a serial number.
	firstSerial map[field]int64
}

func isDateField(f field) bool { return f == tabular.FieldBirth || f == tabular.FieldDeath }

// observe records the six-digit dates of a row.
func (d *dateNumbers) observe(h header, r tabular.Row) {
	for i, cell := range r.Cells[:min(len(r.Cells), len(h.fields))] {
		if isDateField(h.fields[i]) && tabular.IsSixDigitDate(tabular.Code(cell)) {
			d.sixDigit[h.fields[i]] = true
		}
	}
}

// check returns an error if a date in the row may be a six-digit date that has lost its zeros. That applies to every
// serial number in a column with six-digit dates, and in the other date column to those that fit such a date.
func (d *dateNumbers) check(h header, r tabular.Row) error {
	for i, cell := range r.Cells[:min(len(r.Cells), len(h.fields))] {
		f := h.fields[i]
		if !isDateField(f) {
			continue
		}
		switch text := tabular.Code(cell); {
		case !tabular.IsSerialDate(text):
		case d.sixDigit[f], len(d.sixDigit) > 0 && tabular.IsSixDigitDate(strings.Repeat("0", 6-len(text))+text):
			return &cellError{h.cells[i], errLostZero}
		case d.firstSerial[f] == 0:
			d.firstSerial[f] = r.Line
		}
	}
	return nil
}

// warnings names the columns in which serial numbers were accepted before the first six-digit date appeared. This can
// happen only if the table could not be scanned in advance.
func (d *dateNumbers) warnings(h header) (notes []string) {
	for _, f := range []field{tabular.FieldBirth, tabular.FieldDeath} {
		if line := d.firstSerial[f]; line > 0 && d.sixDigit[f] {
			notes = append(notes, fmt.Sprintf("check column %q from line %d: numbers were read as a spreadsheet's day numbers, but later rows "+
				"have six-digit dates; write the dates as 1975-04-23 and load the table again", h.nameOf(f), line))
		}
	}
	return notes
}
