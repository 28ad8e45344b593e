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
	noteHeading = regexp.MustCompile(`(?i)\b(notes?|comments?|information)\b`)
	endHeading  = regexp.MustCompile(`(?i)\b(end|ended|resolved|stopped|until)\b`)
	// bareAnswer matches a cell that means nothing without its heading.
	bareAnswer = regexp.MustCompile(`(?i)^(yes|y|n|true|false)$`)
)

// maxNoteCharacters is the length beyond which a description shortens a note.
const maxNoteCharacters = 60

// describeAllergy returns a row of an allergy table as one line, such as "Penicillin (Anaphylaxis, Severe)".
//
// Any column may hold the substance, so the headings only choose the cell that comes first. Every other cell follows,
// except the date on which the allergy began or was recorded.
func (b Block) describeAllergy(row Row) string {
	name := b.nameColumn(row)
	if name < 0 {
		return join(", ", row.Cells)
	}
	var details []string
	for i, cell := range row.Cells {
		heading := b.Head.Cells[i]
		isDate := strings.TrimSpace(date.ReplaceAllString(strings.ToLower(cell), "")) == ""
		switch {
		case i == name, cell == "":
		case cell == struckCell && strings.EqualFold(heading, "Date"):
		case isDate && !endHeading.MatchString(heading):
		case bareAnswer.MatchString(cell), statesAbsence(cell):
			details = append(details, join(": ", []string{heading, cell}))
		case noteHeading.MatchString(heading):
			details = append(details, shortenNote(cell))
		default:
			details = append(details, cell)
		}
	}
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

// shortenNote returns the start of a long note, and says that there is more. It ends between words, so that no dose or
// name is cut in two.
func shortenNote(note string) string {
	characters := []rune(note)
	if len(characters) <= maxNoteCharacters {
		return note
	}
	start := string(characters[:maxNoteCharacters*2/3])
	return start[:strings.LastIndexByte(start, ' ')+1] + "… more in the summary"
}
