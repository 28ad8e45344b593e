package recordview

import (
	"slices"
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
		if !o.require(c.Calls[i], "One of the records could not be read") {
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

// Differences counts the rows that differ.
func (c comparison) Differences() (n int) {
	for _, row := range c.Rows {
		if row.Differs {
			n++
		}
	}
	return n
}

// comparedFacts returns a patient's details, always with the same labels. The birth order distinguishes twins.
func comparedFacts(p web.Patient) []web.Fact {
	fact := func(label, value string) web.Fact {
		if value == "" {
			return web.Fact{Label: label}
		}
		return web.Fact{Label: label, Values: []string{value}}
	}
	restriction := "unrestricted"
	if p.Restricted() {
		restriction = "restricted"
	}
	return append([]web.Fact{
		fact("Name", web.Name(p.UsualName())), fact("Born", web.Date(p.Get("birthDate").Str)),
		fact("Birth order", p.Get("multipleBirthInteger").String()), fact("Gender", p.Get("gender").Str),
		fact("Died", p.Died()), fact("Restriction", restriction),
	}, p.Facts()...)
}

// compareRows returns a row for each detail that either patient has, or may have.
func compareRows(a, b web.Patient) (rows []comparedRow) {
	patients, facts := [2]web.Patient{a, b}, [2][]web.Fact{comparedFacts(a), comparedFacts(b)}
	for _, c := range web.Contrasts(patients, facts, normal) {
		for side := range facts {
			facts[side] = append(facts[side], web.Fact{Label: c.Label, Values: c.Values[side]})
		}
	}
	for i, fact := range facts[0] {
		row, values := comparedRow{Label: fact.Label}, [2][]string{fact.Values, facts[1][i].Values}
		for side, p := range patients {
			row.Cells[side].Withheld = p.Restricted() && len(values[side]) == 0
		}
		withheld := row.Cells[0].Withheld || row.Cells[1].Withheld
		if len(values[0])+len(values[1]) == 0 && !withheld {
			continue
		}
		row.Differs = !withheld && !slices.Equal(normalised(values[0]), normalised(values[1]))
		for side := range patients {
			others := normalised(strings.Fields(strings.Join(values[1-side], " ")))
			for _, value := range values[side] {
				var line []comparedWord
				for word := range strings.FieldsSeq(value) {
					line = append(line, comparedWord{word, row.Differs && !slices.Contains(others, normal(word))})
				}
				row.Cells[side].Lines = append(row.Cells[side].Lines, line)
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// normal returns text without the differences of case, spaces and commas.
func normal(text string) string {
	return strings.ToUpper(strings.NewReplacer(" ", "", ",", "").Replace(text))
}

// normalised returns the normal forms of texts, sorted.
func normalised(texts []string) (all []string) {
	for _, text := range texts {
		all = append(all, normal(text))
	}
	slices.Sort(all)
	return all
}
