package clinical

import (
	"regexp"
	"slices"
	"strings"
)

// The headings of an allergy table that affect how a row is described.
var (
	// nameHeadings are those of the column that a description starts with, the best first.
	nameHeadings = []*regexp.Regexp{
		regexp.MustCompile(`(?i)\b(substance|agent|allergen)\b|^(drug|medication|medicine)( name| item)?$`),
		regexp.MustCompile(`(?i)^description$`),
	}
	// bareAnswer matches a cell that means nothing without its heading.
	bareAnswer = regexp.MustCompile(`(?i)^(yes|y|n|true|false)$`)
)

// describeAllergy returns a row of an allergy table as one line, such as "Penicillin (Anaphylaxis, Severe)".
//
// Any column may hold the substance, so the headings only choose the cell that comes first. Every other cell follows,
// with the dates last.
func (b Block) describeAllergy(row Row) string {
	name := b.nameColumn(row)
	if name < 0 {
		return join(", ", row.Cells)
	}
	var details, dates []string
	for i, cell := range row.Cells {
		heading := b.Head.Cells[i]
		isDate := strings.TrimSpace(date.ReplaceAllString(strings.ToLower(cell), "")) == ""
		switch {
		case i == name, cell == "":
		case isDate:
			dates = append(dates, join(": ", []string{heading, cell}))
		case cell == struckCell, bareAnswer.MatchString(cell), statesAbsence(cell):
			details = append(details, join(": ", []string{heading, cell}))
		default:
			details = append(details, cell)
		}
	}
	details = append(details, dates...)
	if details == nil {
		return row.Cells[name]
	}
	return row.Cells[name] + " (" + join(", ", details) + ")"
}

// nameColumn returns the index of the cell that is most likely to name a row's allergy, or -1.
func (b Block) nameColumn(row Row) int {
	if len(row.Cells) != len(b.Head.Cells) {
		return -1
	}
	for _, heading := range nameHeadings {
		i := slices.IndexFunc(b.Head.Cells, heading.MatchString)
		if i >= 0 && row.Cells[i] != struckCell && statesSomething(row.Cells[i]) {
			return i
		}
	}
	return -1
}
