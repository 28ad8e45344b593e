package importer

import (
	"maps"
	"slices"
)

// modelRow has the cells of a row by the names of their columns.
type modelRow = map[string]string

// modelPatient predicts a patient from the rules in the guide to loading. It shares no code with the product.
type modelPatient struct {
	// values is the patient, and last has each column's cell in the last file that had the column.
	values, last modelRow
	// had lists the values that each column has had.
	had map[string][]string
}

func newModelPatient() *modelPatient {
	return &modelPatient{values: modelRow{}, last: modelRow{}, had: map[string][]string{}}
}

func (p *modelPatient) set(column, value string) {
	p.values[column] = value
	if value != "" {
		p.had[column] = append(p.had[column], value)
	}
}

// isOwner reports whether a row confirms the birth date or a first name, or else contradicts nothing.
func (p *modelPatient) isOwner(row modelRow) bool {
	confirms := func(column string) bool { return slices.Contains(p.had[column], row[column]) }
	contradicts := func(column string) bool { return row[column] != "" && len(p.had[column]) > 0 && !confirms(column) }
	return confirms("Date of birth") || confirms("First name") ||
		!slices.ContainsFunc([]string{"Date of birth", "First name", "Surname"}, contradicts)
}

// load loads the rows that one file has under the patient's number. The last that is the owner's counts.
func (p *modelPatient) load(rows []modelRow) {
	row := modelRow{}
	for _, r := range rows {
		if p.isOwner(r) {
			maps.Copy(row, r)
		}
	}
	if row["Date of birth"] == "" {
		delete(row, "Date of birth")
	}
	movedAtSource, movedHere := false, false
	for _, column := range []string{"Address line 1", "Postcode"} {
		cell, stated := row[column]
		if last, known := p.last[column]; stated && known {
			movedAtSource, movedHere = movedAtSource || cell != last, movedHere || cell != p.values[column]
		}
	}
	for column, cell := range row {
		last, known := p.last[column]
		changed := !known || cell != last
		if column == "Address line 1" || column == "Postcode" { // an address changes as a whole
			changed = movedAtSource || !movedHere
		}
		if changed {
			p.set(column, cell)
		}
		p.last[column] = cell
	}
}
