package clinical

import (
	"regexp"
	"slices"
)

// maxUnrecognised limits the sections that a banner names.
const maxUnrecognised = 20

// AllergyList names the allergies of a patient's GP summaries, each once and on one line. The zero value is empty.
type AllergyList struct {
	// Current also has a notice for any text about allergies that cannot be read. Ended has those no longer active.
	Current, Ended []string
	// Denial is a statement such as "No known allergies", if there is one.
	Denial string
	// Unrecognised names the sections that may hold further allergies.
	Unrecognised []string
	listed       map[string]bool
}

// Add adds the allergies of a summary.
func (l *AllergyList) Add(g *GPSummary) {
	for _, section := range g.Sections {
		if section.Kinds.Has(AllergiesSection) && section.hasText() {
			l.addSection(section)
		}
	}
	for _, name := range g.Unrecognised() {
		if len(l.Unrecognised) < maxUnrecognised && !slices.Contains(l.Unrecognised, name) {
			l.Unrecognised = append(l.Unrecognised, name)
		}
	}
	for _, allergy := range g.Allergies {
		switch {
		case allergy.Ended:
			l.Ended = l.with(l.Ended, allergy.Line)
		case allergy.Source != nil || allergy.Text == AwaitsReview:
			l.Current = l.with(l.Current, allergy.Line)
		default:
			l.Denial = allergy.Text
		}
	}
	if g.Unreviewed.Has(AllergiesSection) {
		l.Current = l.with(l.Current, AwaitsReview)
	}
}

func (l *AllergyList) with(list []string, name string) []string {
	if l.listed[name] {
		return list
	}
	if l.listed == nil {
		l.listed = map[string]bool{}
	}
	l.listed[name] = true
	return append(list, name)
}

// qualifies matches a title that the list repeats beside an allergy. Free text never makes one ended.
var qualifies = regexp.MustCompile(`(?i)^.{0,40}\b(resolved|inactive|ended|refuted|unconfirmed|error)\b.{0,40}$`)

// addSection adds each paragraph and row.
func (l *AllergyList) addSection(section Section) {
	add := func(lines []line, name string) {
		if saysNothing(lines) {
			if !slices.ContainsFunc(lines, line.isHeading) && deniesAllergy.MatchString(name) {
				l.Denial = name
			}
			return
		}
		if qualifies.MatchString(section.Title) {
			name += " (" + section.Title + ")"
		}
		l.Current = l.with(l.Current, name)
	}
	for _, b := range section.Blocks {
		add(b.lines, b.Text)
		if b.cell(b.Head, "Description") == "" { // some systems put their content in header cells
			add(b.Head.lines, join(", ", b.Head.Cells))
		}
		for _, row := range b.Rows {
			if description := b.cell(row, "Description"); description != "" && saysNothing(row.lines) {
				add(row.lines, description)
			} else {
				add(row.lines, b.describeAllergy(row))
			}
		}
	}
	if section.Damaged {
		l.Current = l.with(l.Current, Damaged)
	}
}

// deniesAllergy tells a statement of absence from a bare date.
var deniesAllergy = regexp.MustCompile(`(?i)\b(no|not|none|nothing|nil|denies|unknown|n\W?k\w*|n/?a)\b`)
