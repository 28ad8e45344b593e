package clinical

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file recognises text that only says that there is nothing, such as "No known allergies".
//
// The two possible mistakes are not equal: a missed spelling shows a harmless entry, whereas a wrong match hides an
// allergy. So every clause must match a grammar as a whole, and a single word outside it makes the text an entry. The
// patterns match the result of normalise, in which every word is followed by a space.

const (
	// A slash is a word of its own, "/" between two words and "//" beside a space. It often separates two entries, so it
	// means "or" only where no allergy can follow it.
	kinds = `(?:(?:known|recorded|reported|documented) (?:and |or )?|(?:current|active|past|previous|relevant|` +
		`significant|major|clinical|medical|drug|medication|medicine|food|environmental|latex|insect|adverse|allergic|` +
		`regular|repeat|acute|prescribed|ongoing|discontinued|stopped) (?:and |or |/ )?)*`
	// synonym follows a slash, as in "no known allergies/intolerances".
	synonym = `//? (?:known |adverse (?:drug )?)?(?:allerg(?:y|ies)|intolerances?|(?:hyper)?sensitivit(?:y|ies)|` +
		`reactions?|adrs?|medications?|medicines|problems|issues|diagnoses|conditions) `
	pluralTopic = kinds + `(?:allergies|intolerances|(?:hyper)?sensitivities|reactions|adrs|medications?|` +
		`medicines|meds|` +
		`drugs|prescriptions|repeats|problems|issues|diagnoses|conditions|allergy status) `
	topic = `(?:` + pluralTopic + `|` + kinds + `(?:allergy|intolerance|sensitivity|reaction|adr|medicine|problem|` +
		`diagnosis|history|information|info|data|entries|entry|items|records?) (?:information |history |records? )?)`
	// topics is a list. Commas count only before a conjunction, and "and" only before a plural, because both "no drug
	// allergies, food allergy" and "no drug allergies and food allergy" can report an allergy.
	topics = topic + `(?:(?:, ` + topic + `)*(?:, )?(?:n?or ` + topic + `|and ` + pluralTopic + `)|` +
		synonym + `)*`
	title = pluralTopic + `(?:(?:, )?(?:and |or )?` + pluralTopic + `|` + synonym + `)*`
	// plainTitle is a section's title that cannot be a finding, as "Food allergies" can.
	plainTitle = `(?:allergies(?: ,)?(?: (?:and|or|//?))?` +
		`(?: (?:adverse (?:drug )?reactions|intolerances|sensitivities))?|` +
		`allergy status|(?:(?:current|repeat|acute|discontinued) )*(?:medications?|medicines)|` +
		`(?:active )?problems(?: and issues)?|diagnoses) `
	subject = `(?:(?:the |this )?(?:patient|pt) |there |she |he )?(?:currently )?` +
		`(?:(?:is|are|has|have|reports|states|takes) )?(?:currently )?(?:on |taking )?`
	predicate = `(?:(?:is|are|was|were|has|have|been|currently|known|recorded|reported|available|found|noted|listed|` +
		`documented|identified|prescribed|issued|held|entered|declared|stated|taken|today|yet|` +
		`on record|on file|to date|to (?:report|display|show|note|declare)|at present|at this time|of note|` +
		`by (?:the )?patient|` +
		`(?:for|in) (?:this|the) (?:category|section|patient|period|record)) )*`
	bareNegation = `(?:none|nil|no|nothing(?: relevant| significant)?|unknown|not (?:known|recorded|applicable|` +
		`available|` +
		`asked)|nka|nkda|nkfa|nkma|nk|na|not (?:known to be )?allergic to anything) `
	negation = `(?:no|nil|(?:denies|does not (?:have|take)|not (?:currently )?(?:on|taking|aware of))(?: any)?) ` +
		`(?:(?:history|record) of (?:any )?)?` + topics
	statement = subject + `(?:` + negation + `|` + bareNegation + `)` + predicate
)

var (
	// absence matches a clause. Before a full statement only a plain title is allowed, because "Food allergies: no drug
	// allergies" may report an allergy.
	absence = regexp.MustCompile(`^(?:(?:` + plainTitle + `)?(?:` + statement + `(?:, |and |//? )?)+|` +
		title + bareNegation + predicate + `)$`)
	titleOnly = regexp.MustCompile(`^` + plainTitle + `$`)
	// titled matches a separator after the first words of a line, as in "Allergies - none".
	titled = regexp.MustCompile(`^([a-z ]*(?:allergies|reactions|medications?|problems|diagnoses|status)) +[-–—|] `)
	// filler is a clause that adds nothing to a statement of absence beside it.
	filler = regexp.MustCompile(`^(?:(?:active|confirmed|situation|finding|last|recorded|reviewed|checked|` +
		`updated|entered|on|as of|as at) )*$`)
	// columnName matches the usual headings of a table's columns.
	columnName = regexp.MustCompile(`^(?:(?:date|dates|time|start|end|first|last|onset|recorded|entered|` +
		`prescribed|issued|by|of|` +
		`and|or|//?|description|details?|certainty|severity|criticality|supporting|additional|information|notes?|` +
		`comments?|type|` +
		`status|category|code|name|item|term|allergy|allergies|allergen|substance|causative|agent|adverse|` +
		`reactions?|drug|` +
		`medications?|medicines?|dosage|dose|instructions|directions|quantity|duration|problems?|diagnosis|diagnoses|` +
		`condition|significance|discontinued|reason) )+$`)

	month = `(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(?:uary|ruary|ch|il|e|y|ust|t|tember|ober|ember)?`
	date  = regexp.MustCompile(`\b(?:(?:on|as of|as at|since) )?(?:\d{4}-\d\d(?:-\d\d)?|\d\d?[/.-]\d\d?[/.-]\d{2,4}|` +
		`(?:\d\d?(?:st|nd|rd|th)?[ -])?` + month + `[ -]\d{2,4}|(?:19|20)\d\d)(?: \d\d:\d\d(?::\d\d)?)?\b`)
	abbreviations = strings.NewReplacer("n.k.d.a", "nkda", "n.k.a", "nka", "n/k/a", "nka", "n/a", "na", "n/k", "nk",
		"(ies)", "", "(s)", "s", "&", " and ", " / ", " // ", " /", " // ", "/ ", " // ", "/", " / ", ",", " , ")
	clauseEnd = regexp.MustCompile(`[.;|()\[\]\n]|\s[-–—]\s`)
)

// maxAbsenceBytes bounds the work for one line. A longer one is taken to say something.
const maxAbsenceBytes = 1000

// saysNothing reports whether lines have no content apart from headings, dates and statements of absence.
func saysNothing(lines []line) bool {
	return !slices.ContainsFunc(lines, func(l line) bool { return !l.isHeading() && !statesAbsence(l.text) })
}

// isHeading reports whether a line only names a section or the columns of a table. Markup alone does not decide that,
// because some systems put their content in header cells.
func (l line) isHeading() bool {
	if len(l.text) > maxAbsenceBytes {
		return false
	}
	cells, names := strings.Split(strings.ToLower(l.text), cellSeparator), 0
	for _, cell := range cells {
		if columnName.MatchString(normalise(abbreviations.Replace(cell))) {
			names++
		}
	}
	if len(cells) == 1 {
		return titleOnly.MatchString(normalise(abbreviations.Replace(cells[0])))
	}
	return l.heading && 2*names > len(cells) || l.firstRow && names == len(cells)
}

// statesAbsence reports whether a text only says that there is nothing, or is empty apart from dates and punctuation.
func statesAbsence(text string) bool {
	if len(text) > maxAbsenceBytes {
		return false
	}
	text = abbreviations.Replace(date.ReplaceAllString(strings.ToLower(text), " "))
	for _, clause := range clauseEnd.Split(titled.ReplaceAllString(text, "$1:"), -1) {
		if words := normalise(clause); !filler.MatchString(words) && !absence.MatchString(words) {
			return false
		}
	}
	return true
}

// normalise returns the words and commas of a lower-case text, each followed by a space. Signs that can stand for a
// finding, such as "?" and "+", count as words.
func normalise(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune(`.:;-–—_*"'“”‘’!•·()[]`, r)
	})
	if joined := strings.Trim(strings.Join(words, " "), ", "); joined != "" {
		return joined + " "
	}
	return ""
}
