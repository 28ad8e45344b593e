package peoplefile

import (
	"errors"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"vertebra/api/fhir"
)

// Errors for invalid cells. None includes the cell's content.
var (
	errEmpty    = errors.New("is empty")
	errNumber   = errors.New("is not a valid NHS number")
	errRounded  = errors.New("was rounded by a spreadsheet, as in 9.99E+09: format the column as text and export it again")
	errSheet    = errors.New("has a spreadsheet's error, such as #N/A")
	errControl  = errors.New("contains a control character")
	errSex      = errors.New("is not male, female, other, unknown, or 1, 2, 9, 0 of the NHS data dictionary")
	errYes      = errors.New("is neither yes nor no")
	errSecurity = errors.New("is not U, R or V")
	errPractice = errors.New("is not a practice code such as A81001")
)

var (
	exponentPattern = regexp.MustCompile(`^(\d)[.,]?(\d*)[Ee]\+?0*(\d+)$`)
	sheetPattern    = regexp.MustCompile(`^#(?:N/A|REF!|VALUE!|NAME\?|DIV/0!|NULL!|NUM!)$`)
	practicePattern = regexp.MustCompile(`^[A-Z0-9]{3,10}$`)
	ukPostcode      = regexp.MustCompile(`^[A-Z]{1,2}[0-9][A-Z0-9]?[0-9][A-Z]{2}$`)
)

// clean trims a cell and removes a spreadsheet's ="..." wrapper. It rejects spreadsheet error values and control
// characters.
func clean(cell string) (string, error) {
	cell = strings.TrimFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || r == 0 || r == '\u200b' || r == '\ufeff' })
	if inner, ok := strings.CutPrefix(cell, `="`); ok && strings.HasSuffix(inner, `"`) {
		cell = strings.TrimSuffix(inner, `"`)
	}
	if sheetPattern.MatchString(cell) {
		return "", errSheet
	}
	if strings.ContainsFunc(cell, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }) {
		return "", errControl
	}
	return cell, nil
}

// isGivenName reports whether a cell that looks like a placeholder is one of the given names Na, Nan and Nil. R writes
// NA, and Python NaN or nan, for a missing value, so these count as names only if the surname is in the same case.
func isGivenName(text, family string) bool {
	switch text {
	case "Na", "Nan", "Nil":
		return true
	case "NA", "NAN", "NIL":
		return family == strings.ToUpper(family)
	case "na", "nan", "nil":
		return family == strings.ToLower(family)
	}
	return false
}

// isPlaceholder reports whether text is a placeholder that databases or people write for an empty cell.
func isPlaceholder(text string) bool {
	switch strings.ToLower(text) {
	case "null", "n/a", "na", "nan", "none", "nil", "-", "\\n":
		return true
	}
	return false
}

// code normalises a cell that is not a name. It converts full-width digits and removes the leading apostrophe with
// which spreadsheets mark text.
func code(text string) string {
	return strings.TrimSpace(strings.TrimPrefix(norm.NFKC.String(text), "'"))
}

func readNumber(text string) (string, error) {
	text = code(text)
	if text == "" {
		return "", errEmpty
	}
	if m := exponentPattern.FindStringSubmatch(text); m != nil {
		if len(m[2]) != 9 || m[3] != "9" { // a shorter mantissa has lost digits
			return "", errRounded
		}
		text = m[1] + m[2]
	}
	if whole, rest, found := strings.Cut(text, "."); found && strings.Trim(rest, "0") == "" {
		text = whole
	}
	number, ok := fhir.ReadNumber(strings.NewReplacer(",", "", ".", "").Replace(text)) // thousands separators
	if !ok {
		return "", errNumber
	}
	return string(number), nil
}

// readSex parses a FHIR gender or a code from the NHS data dictionary.
func readSex(text string) (string, error) {
	switch strings.ToLower(code(text)) {
	case "m", "male", "1":
		return "male", nil
	case "f", "female", "2":
		return "female", nil
	case "o", "other", "i", "indeterminate", "9", "not specified":
		return "other", nil
	case "u", "unknown", "not known", "x", "0":
		return "unknown", nil
	}
	return "", errSex
}

func readYes(text string) (bool, error) {
	switch strings.ToLower(code(text)) {
	case "y", "yes", "true", "1", "t":
		return true, nil
	case "n", "no", "false", "0", "f":
		return false, nil
	}
	return false, errYes
}

func readPostcode(text string) (string, error) {
	text = strings.ToUpper(code(text))
	if joined := strings.ReplaceAll(text, " ", ""); ukPostcode.MatchString(joined) {
		return joined[:len(joined)-3] + " " + joined[len(joined)-3:], nil
	}
	return text, nil
}

func readPractice(text string) (string, error) {
	if text = strings.ToUpper(code(text)); !practicePattern.MatchString(text) {
		return "", errPractice
	}
	return text, nil
}

func readSecurity(text string) (string, error) {
	switch text = strings.ToUpper(code(text)); text {
	case "U", "R", "V":
		return text, nil
	}
	return "", errSecurity
}
