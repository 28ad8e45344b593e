package recordview

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/web"
)

// Bounds of a search.
const (
	maxTypedCharacters = 200
	maxNameWords       = 8
	// oldestAge decides whether a year of two digits may also be of the century before.
	oldestAge = 115
)

// searchLine is a parsed search line.
type searchLine struct {
	// If set, number identifies the person, and any name or birth date only confirms that.
	number fhir.Number
	// names holds the interpretations of the words as a name, most likely first.
	names []name
	// births holds the possible ranges of the birth date: two if the century is ambiguous, and none without a date.
	births                         []span
	postcode, phone, email, gender string
	// If set, problem explains why the line cannot be searched.
	problem string
}

type name struct {
	family string
	given  []string
	// isGender means that the family name is the word that was otherwise read as the gender.
	isGender bool
}

// span is an inclusive range of days, with a description.
type span struct {
	first, last calendar.Day
	words       string
}

const (
	monthPattern = `(jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)`
	dayPattern   = `(\d{1,2})(?:st|nd|rd|th)?`
	gapPattern   = `[-/., ]+`
)

// The patterns expect lower-case text with a space at each end.
var (
	emailPattern    = regexp.MustCompile(`[^ ,;<]+@[^ ,;>]+`)
	phonePattern    = regexp.MustCompile(`[ ,:](\(?(?:(?:\+|00)44(?:[-( ]*0)?(?:[-(). ]{0,2}\d){10}|(?:\+|00)[1-9](?:[-(). ]{0,2}\d){9,12}|0[1-9](?:[-(). ]{0,2}\d){9}))\b`)
	numberPattern   = regexp.MustCompile(`\b[1-9](?:\d{2}[-. ]?\d{3}[-. ]?\d{4}|\d{4}[- ]\d{5})\b`)
	postcodePattern = regexp.MustCompile(`\b([a-z]{1,2}\d[a-z\d]?) ?(\d[a-z]{2})\b`)
	districtPattern = regexp.MustCompile(`\b[a-z]{1,2}\d[a-z\d]?(?: \d)?\b`)
	genderPattern   = regexp.MustCompile(`[ ,](female|male)[ ,]`)
	labelPattern    = regexp.MustCompile(`\b(?:d\.?o\.?b\.?|born|nhs(?: ?(?:no\.?|number))?|tel|phone|postcode)[: ]+([ \d(+])|\((?:mr|mrs|ms|miss|mx|dr)\)|^ (?:mr|mrs|ms|miss|mx|dr)\.? `)
)

// dateForms lists the birth date formats in the order tried. order gives the meaning of each capture group.
var dateForms = []struct {
	order   string
	pattern *regexp.Regexp
}{
	{"ymd", regexp.MustCompile(`\b(\d{4})[-/. ](\d{1,2})[-/. ](\d{1,2})\b`)},
	{"dmy", regexp.MustCompile(`\b` + dayPattern + gapPattern + `(\d{1,2})` + gapPattern + `(\d{4}|\d{2})\b`)},
	{"dmy", regexp.MustCompile(`\b` + dayPattern + `(?: of )?[-/., ]*` + monthPattern + `[-/., ']*(\d{4}|\d{2})\b`)},
	{"mdy", regexp.MustCompile(`\b` + monthPattern + `[-/., ]*` + dayPattern + gapPattern + `(\d{4}|\d{2})\b`)},
	{"ymd", regexp.MustCompile(`\b((?:19|20)\d{2})(0[1-9]|1[0-2])(\d{2})\b`)},
	{"dmy", regexp.MustCompile(`\b(\d{2})(\d{2})(\d{4}|\d{2})\b`)},
	{"ym", regexp.MustCompile(`\b(\d{4})-(\d{2})\b`)},
	{"my", regexp.MustCompile(`\b(\d{1,2})[-/.](\d{4})\b`)},
	// Before a year alone, the months that are also first names are read as names.
	{"my", regexp.MustCompile(`\b(january|feb(?:ruary)?|mar(?:ch)?|apr|jun|july?|aug|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)[-/. ]+(\d{4})\b`)},
	{"y", regexp.MustCompile(`\b((?:18|19|20)\d{2})\b`)},
}

// parseSearchLine parses a free-text search line. It extracts recognisable items, least ambiguous first, and treats the
// remaining words as the name.
func parseSearchLine(line string, now time.Time) (t searchLine) {
	if utf8.RuneCountInString(line) > maxTypedCharacters {
		return searchLine{problem: fmt.Sprintf("That is more than %d characters. A name and a birth date are enough.", maxTypedCharacters)}
	}
	text := " " + strings.Join(strings.Fields(strings.Map(plainRune, norm.NFKC.String(strings.ReplaceAll(line, "´", "'")))), " ") + " "
	text = labelPattern.ReplaceAllString(text, " $1")
	take := func(pattern *regexp.Regexp) []string {
		found := pattern.FindStringSubmatch(text)
		if found != nil {
			at := pattern.FindStringIndex(text)
			text = text[:at[0]] + " ; " + text[at[1]:]
		}
		return found
	}
	if found := take(emailPattern); found != nil {
		t.email = found[0]
	}
	if found := take(postcodePattern); found != nil {
		t.postcode = strings.ToUpper(found[1] + " " + found[2])
	}
	// "01 02 1962 07700 900123" begins like a phone number, and "07700 90 01 23" ends like a date: the first of the two wins.
	behind := 0
	if date, phone := dateForms[1].pattern.FindStringIndex(text), phonePattern.FindStringSubmatchIndex(text); date != nil && phone != nil && date[0] <= phone[2] {
		behind = date[1]
	}
	if found := phonePattern.FindStringSubmatchIndex(text[behind:]); found != nil {
		from, to := behind+found[2], behind+found[3]
		t.phone, text = text[from:to], text[:from]+" ; "+text[to:]
	}
	if found := take(numberPattern); found != nil {
		var ok bool
		if t.number, ok = fhir.ReadNumber(strings.ReplaceAll(found[0], ".", "")); !ok {
			t.problem = "That is not an NHS number: the check digit does not match, so a digit may be wrong or two may be swapped. " +
				"Compare it with the letter or card, or search by name and birth date."
			return t
		}
	}
	for _, form := range dateForms {
		if found := take(form.pattern); found != nil {
			if t.births = readBirth(form.order, found[1:], calendar.DayOf(now)); t.births == nil && t.number == "" {
				t.problem = "“" + found[0] + "” is not a birth date. Write the day first, such as 14 3 1962."
				return t
			}
			break
		}
	}
	if t.postcode == "" {
		if found := take(districtPattern); found != nil {
			t.postcode = strings.ToUpper(found[0]) + "*"
		}
	}
	if found := take(genderPattern); found != nil {
		t.gender = found[1]
	}
	t.names = readNames(text)
	if t.gender != "" && len(t.names) == 1 && len(t.names[0].given) == 0 { // as in Susan Male
		t.names = append(t.names, name{family: t.gender, given: []string{t.names[0].family}, isGender: true})
	}
	switch {
	case t.number != "":
	case strings.ContainsFunc(text, unicode.IsDigit):
		t.problem = "Some of the digits are neither a birth date, a postcode, a phone number nor an NHS number, which has ten."
	case len(strings.Fields(strings.ReplaceAll(text, ";", ""))) > maxNameWords:
		t.problem = fmt.Sprintf("That is a name of more than %d words. The family name and one first name are enough.", maxNameWords)
	case len(t.names) == 0:
		t.problem = "Add a family name, or its first two letters and a star, such as ok*. Only an NHS number finds a person by itself."
	}
	return t
}

// plainRune converts r to lower case, and normalises typographic punctuation and invisible characters.
func plainRune(r rune) rune {
	switch {
	case strings.ContainsRune("‘’ʼ`", r):
		return '\''
	case unicode.Is(unicode.Pd, r):
		return '-'
	case unicode.IsControl(r), strings.ContainsRune(`"“”`, r):
		return ' '
	case unicode.Is(unicode.Cf, r):
		return -1
	}
	return unicode.ToLower(r)
}

// readBirth returns the ranges that a date can mean, or nil if it is invalid or in the future.
func readBirth(order string, parts []string, today calendar.Day) (spans []span) {
	part := func(letter byte) int {
		i := strings.IndexByte(order, letter)
		if i < 0 {
			return 1
		}
		if month, err := time.Parse("Jan", parts[i][:min(len(parts[i]), 3)]); err == nil {
			return int(month.Month())
		}
		n, _ := strconv.Atoi(parts[i]) // the pattern matched only digits
		return n
	}
	day, month, years := part('d'), part('m'), []int{part('y')}
	if order == "dmy" && month > 12 { // valid only in American order
		day, month = month, day
	}
	if len(parts[strings.IndexByte(order, 'y')]) == 2 {
		thisYear, _, _ := today.Date()
		year := thisYear/100*100 + years[0]
		years = slices.DeleteFunc([]int{year, year - 100, year - 200}, func(y int) bool { return y < thisYear-oldestAge })
	}
	for _, year := range years {
		first := calendar.Date(year, time.Month(month), day)
		switch _, m, d := first.Date(); {
		case d != day || int(m) != month || first > today || year < 1800:
		case len(order) == 3:
			spans = append(spans, span{first, first, first.Format("2 January 2006")})
		case len(order) == 2:
			spans = append(spans, span{first, first.LastOfMonth(), first.Format("in January 2006")})
		default:
			spans = append(spans, span{first, calendar.Date(year, time.December, 31), first.Format("in 2006")})
		}
	}
	return spans
}

// readNames returns the ways in which words can be a name. A comma ends the family name. Without one it may be the last word, the
// first, all but the first, the last two, or all, which may lack their hyphens or an apostrophe.
func readNames(text string) (names []name) {
	words := func(text string) []string {
		all := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,;:()", r) })
		for i := range all {
			all[i] = strings.Trim(all[i], ".")
		}
		return slices.DeleteFunc(all, func(word string) bool {
			return !strings.ContainsFunc(word, unicode.IsLetter)
		})
	}
	add := func(family, given []string) {
		n := name{family: strings.Join(family, " "), given: given}
		if n.family != "" && !slices.ContainsFunc(names, func(other name) bool { return other.family == n.family }) {
			names = append(names, n)
		}
	}
	if before, after, _ := strings.Cut(text, ","); len(words(before)) > 0 && len(words(after)) > 0 {
		add(words(before), words(after))
		return names
	}
	all := words(text)
	if n := len(all); n > 0 {
		add(all[n-1:], all[:n-1])
		add(all[:1], all[1:])
		add(all[1:], all[:1])
		add(all[max(n-2, 0):], all[:max(n-2, 0)])
		add(all, nil)
		add([]string{joinFamilyName(all)}, nil)
	}
	return names
}

// joinFamilyName joins words as in O'Brien and Smith-Jones.
func joinFamilyName(words []string) string {
	if len(words) > 1 && utf8.RuneCountInString(words[0]) == 1 {
		return words[0] + "'" + strings.Join(words[1:], "-")
	}
	return strings.Join(words, "-")
}

// genderWith returns the gender that goes with one reading of the name.
func (t searchLine) genderWith(n name) string {
	if n.isGender {
		return ""
	}
	return t.gender
}

// reading returns the parsed query for display, with n as the name.
func (t searchLine) reading(n name) (facts []web.Fact) {
	add := func(label, value string) {
		if value != "" {
			facts = append(facts, web.Fact{Label: label, Values: []string{value}})
		}
	}
	var births []string
	for _, b := range t.births {
		births = append(births, b.words)
	}
	add("first name", web.Capital(strings.Join(n.given, " ")))
	add("family name", web.Capital(n.family))
	add("born", strings.Join(births, " or "))
	add("gender", t.genderWith(n))
	add("postcode", t.postcode)
	add("phone", t.phone)
	add("email", t.email)
	return facts
}
