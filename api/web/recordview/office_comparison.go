package recordview

import (
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// comparison shows two patients side by side.
type comparison struct {
	Columns [2]comparedPatient
	Rows    []comparedRow
	Calls   []web.Response
}

// comparedPatient is the head of a column. Its number is the surviving one, if Asked has been merged.
type comparedPatient struct {
	web.Patient
	Label, Asked, URL string
}

// comparedRow is one detail of both patients.
type comparedRow struct {
	Label   string
	Cells   [2]comparedCell
	Differs bool
}

// comparedCell is one detail of one patient. A withheld detail is neither absent nor different.
type comparedCell struct {
	Lines    [][]comparedWord
	Withheld bool
}

// comparedWord is marked if the other patient's detail lacks it.
type comparedWord struct {
	Text   string
	Marked bool
}

// compare reads the case's two patients. If that fails, it writes an error page and returns false.
func (o officeRequest) compare(labels ...string) (c comparison, ok bool) {
	c.Calls = o.api().DoAll(readPatient(o.Number), readPatient(o.Other))
	for i, asked := range []string{o.Number, o.Other} {
		if !o.require(c.Calls[i], "The record "+web.Number(asked)+" could not be read") {
			return c, false
		}
		p := web.Patient{Result: gjson.ParseBytes(c.Calls[i].Body), Now: o.Now()}
		c.Columns[i] = comparedPatient{p, labels[i], asked, o.session.seal(personPath, p.Number())}
	}
	c.Rows = compareRows(c.Columns[0].Patient, c.Columns[1].Patient)
	return c, true
}

// OnePatient reports whether both numbers already lead to the same record.
func (c comparison) OnePatient() bool { return c.Columns[0].Number() == c.Columns[1].Number() }

// Differences returns the labels of the rows that differ, in lower case.
func (c comparison) Differences() (labels []string) {
	for _, row := range c.Rows {
		if row.Differs {
			labels = append(labels, strings.ToLower(row.Label))
		}
	}
	return labels
}

// compareRows returns a row for each detail that either patient has.
func compareRows(a, b web.Patient) (rows []comparedRow) {
	patients := [2]web.Patient{a, b}
	for _, c := range web.Contrasts(patients) {
		row := comparedRow{Label: c.Label}
		for side, p := range patients {
			row.Cells[side].Withheld = p.Restricted() && len(c.Values[side]) == 0
		}
		row.Differs = c.Differs() && !row.Cells[0].Withheld && !row.Cells[1].Withheld
		for side := range patients {
			others := map[string]bool{}
			for word := range strings.FieldsSeq(strings.Join(c.Values[1-side], " ")) {
				others[strings.TrimRight(word, ",;")] = true
			}
			for _, value := range c.Values[side] {
				var line []comparedWord
				for word := range strings.FieldsSeq(value) {
					line = append(line, comparedWord{word, row.Differs && !others[strings.TrimRight(word, ",;")]})
				}
				row.Cells[side].Lines = append(row.Cells[side].Lines, line)
			}
		}
		rows = append(rows, row)
	}
	return rows
}
