package peoplefile

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"vertebra/api/framework/tabular"
)

// field is the patient attribute that a column holds.
type field = tabular.Field

// addressFields lists the parts of an address in output order.
var addressFields = []field{
	tabular.FieldHouse, tabular.FieldHouseNumber, tabular.FieldStreet, tabular.FieldAddress,
	tabular.FieldLine1, tabular.FieldLine2, tabular.FieldLine3, tabular.FieldLine4, tabular.FieldLine5,
	tabular.FieldLocality, tabular.FieldTown, tabular.FieldCounty,
}

// Column is a table column's name and the field that it is loaded as. As is empty if the column is ignored.
type Column struct{ Name, As string }

// header is the line of a table that names its columns.
type header struct {
	cells  []string
	fields []field
	line   int64
	// names has the name of each column for messages and for --column. A repeated name is followed by its position.
	names []string
	// suspects lists the unused columns that may hold a status, except those that the user has excluded.
	suspects []suspect
}

// headerOf parses a row as a header, and returns the number of different fields that it names.
//
// Of several columns with one name, the first is the patient's, and the others usually describe a relative. Repeated
// phones and email addresses are the patient's too, unless another field is repeated.
func headerOf(r tabular.Row, renamed map[string]string) (h header, named int) {
	h = header{cells: r.Cells, line: r.Line, fields: make([]field, len(r.Cells)), names: make([]string, len(r.Cells))}
	known, headings := map[field]bool{}, map[string]bool{}
	hasRelative := false
	for i, cell := range r.Cells {
		heading := tabular.Heading(cell)
		h.names[i] = strings.Join(strings.Fields(cell), " ")
		f := tabular.FieldOf(cell)
		choice, isChosen := renamed[heading]
		if isChosen {
			f = tabular.FieldOf(choice)
		}
		if heading != "" && headings[heading] {
			h.names[i] += fmt.Sprintf(" (column %d)", i+1)
			if own, found := renamed[tabular.Heading(h.names[i])]; found {
				f, isChosen = tabular.FieldOf(own), true
			} else if f != "" && (hasRelative || !mayRepeat(f)) {
				f, isChosen, hasRelative = "", false, true
			}
		}
		h.fields[i], headings[heading] = f, true
		if f != "" {
			known[f] = true
		} else if s, found := suspectOf(i, cell); found && !isChosen {
			h.suspects = append(h.suspects, s)
		}
	}
	return h, len(known)
}

// mayRepeat reports whether several columns may hold a field.
func mayRepeat(f field) bool {
	return f == tabular.FieldPhone || f == tabular.FieldMobile || f == tabular.FieldEmail || f == tabular.FieldSecurity
}

// laterHeader parses a row below h as the header of a second export, and reports whether it is one. A patient's row may
// have values such as Street that are also column names, but it has a number or a date too.
func (h header) laterHeader(r tabular.Row, renamed map[string]string) (later header, ok bool) {
	if len(r.Cells) == 1 { // the second export may have another separator
		r.Cells = strings.FieldsFunc(r.Cells[0], func(c rune) bool { return separators[c] != "" })
	}
	values := 0
	for _, cell := range r.Cells {
		if _, err := tabular.Date(cell, tabular.DayFirst); err == nil {
			return header{}, false
		}
		if strings.ContainsFunc(cell, unicode.IsLetter) {
			values++
		} else if strings.ContainsFunc(cell, unicode.IsDigit) {
			return header{}, false
		}
	}
	later, named := headerOf(r, renamed)
	return later, named > 1 || named == 1 && values >= len(h.fields)
}

// hasSameFields reports whether two headers have the same fields and suspects in the same columns.
func (h header) hasSameFields(other header) bool {
	trim := func(fields []field) []field {
		for len(fields) > 0 && fields[len(fields)-1] == "" {
			fields = fields[:len(fields)-1]
		}
		return fields
	}
	return slices.Equal(trim(h.fields), trim(other.fields)) && slices.Equal(h.suspects, other.suspects)
}
