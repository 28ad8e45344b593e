package peoplefile

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"vertebra/api/framework/tabular"
)

// status is a fact about a patient that a load must not lose silently.
type status struct {
	name string
	// If set, field is the field that can hold the status.
	field field
	// words matches the result of tabular.Words for a name or a value that suggests the status.
	words *regexp.Regexp
}

var statuses = []*status{
	{"a restriction", tabular.FieldSecurity, regexp.MustCompile(`sensitiv|restrict|confidential|security|privacy|stop ?not|` +
		`\b(pds)?s ?(flag|mark)|\b(sens|conf|vip)(flag)?\b|(withh[eo]ld|hid(e|den)|protect(ed)?|suppress(ed)?) ?add|` +
		`address ?(withheld|hidden|protect|suppress)`)},
	{"a death", tabular.FieldDead, regexp.MustCompile(
		`death|deceas|mortality|(vital|living|life) ?status|\b(is|has)?(dea|dead|died|dod|d o d|alive|rip)(flag|ind|on)?\b`)},
	{"a merge", "", regexp.MustCompile(`super[sc]e+d|(^|[^e])merg|merged|replace(d|ment)|surviving|duplicate|new ?nhs`)},
	{"an invalid number", "", regexp.MustCompile(`invalid|entered ?in ?error|\bvalid(ity)? ?(nhs|flag)|nhs.*valid$`)},
}

var (
	// harmlessWords matches names and values that only resemble a status.
	harmlessWords = regexp.MustCompile(
		`social ?security|(diet|food|drug|allerg|mobility|fluid)\w* ?(restrict|sensitiv)\w*|sensitivities|surviving civil`)
	// generalWords matches the names of columns whose values may name any status.
	generalWords = regexp.MustCompile(`status|flag|removal|deduct`)
)

// statusOf returns the status that a column's name or a value suggests, or nil.
func statusOf(text string) *status {
	words := harmlessWords.ReplaceAllString(tabular.Words(text), "")
	for _, s := range statuses {
		if s.words.MatchString(words) {
			return s
		}
	}
	return nil
}

// suspect is an unused column that may hold a status.
type suspect struct {
	column int
	// status is nil for a general name such as "Patient status", where each value decides.
	status *status
}

func suspectOf(column int, name string) (_ suspect, found bool) {
	s := statusOf(name)
	return suspect{column, s}, s != nil || generalWords.MatchString(tabular.Heading(name))
}

// maxHarmless limits the values that a table remembers as suggesting no status.
const maxHarmless = 1000

// checkStatuses returns an error if a patient's row may have a status in an unused column.
func (t *table) checkStatuses(row tabular.Row) error {
	for _, s := range t.header.suspects {
		if s.column >= len(row.Cells) {
			break
		}
		text := tabular.Trim(row.Cells[s.column])
		if text == "" || tabular.IsPlaceholder(text) {
			continue
		}
		if s.status == nil && !t.harmless[text] && strings.ContainsFunc(text, unicode.IsLetter) {
			s.status = statusOf(text)
			if s.status == nil && len(t.harmless) < maxHarmless {
				t.harmless[strings.Clone(text)] = true
			}
		}
		if s.status != nil && t.header.hasNumber(row) {
			return t.header.statusError(s, fmt.Sprintf("as in line %d", row.Line))
		}
	}
	return nil
}

// checkStatusNames returns an error if the name of an unused column suggests a status. It is for a table whose rows
// cannot be checked in advance.
func (h header) checkStatusNames() error {
	for _, s := range h.suspects {
		if s.status != nil {
			return h.statusError(s, "and a stream cannot be checked in advance")
		}
	}
	return nil
}

func (h header) statusError(s suspect, evidence string) error {
	name := h.names[s.column]
	advice := "a table cannot state that, so load those patients as FHIR, and leave the column out with " + columnFlag(name, "")
	if f := s.status.field; f != "" {
		if f == tabular.FieldDead && strings.Contains(tabular.Heading(name), "date") {
			f = tabular.FieldDeath
		}
		advice = fmt.Sprintf("read it with %s, or leave it out with %s", columnFlag(name, f), columnFlag(name, ""))
		if oppositeWords.MatchString(tabular.Words(name)) {
			advice = fmt.Sprintf("its yes and no may be reversed, so add a column %q, and leave this one out with %s",
				f, columnFlag(name, ""))
		}
	}
	return &KindError{fmt.Sprintf("a table whose unused column %q may hold %s, %s", name, s.status.name, evidence), advice}
}

// oppositeWords matches the names of columns in which yes may mean that the patient does not have the status.
var oppositeWords = regexp.MustCompile(`alive|living|unrestrict|\bno[nt]\b`)

// columnFlag returns the flag that maps a column. It drops apostrophes, which do not count in a name.
func columnFlag(name string, f field) string {
	return fmt.Sprintf("--column '%s=%s'", strings.ReplaceAll(name, "'", ""), f)
}
