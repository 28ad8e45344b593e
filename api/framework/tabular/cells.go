package tabular

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"vertebra/api/fhir"
)

// Errors for invalid cells. Each completes a sentence that begins with the name of the column.
var (
	ErrEmpty   = errors.New("is empty")
	ErrRounded = errors.New("was rounded by a spreadsheet, as in 9.99E+09: format the column as text and export it again")

	errNumber     = errors.New("is not a valid NHS number")
	errSheet      = errors.New("has a spreadsheet's error, such as #N/A")
	errControl    = errors.New("contains a control character")
	errLostLetter = errors.New("has lost a letter to U+FFFD in an earlier conversion: export the table again as CSV UTF-8")
)

var (
	exponentPattern = regexp.MustCompile(`^(\d)[.,]?(\d*)[Ee]\+?0*(\d+)$`)
	postcodePattern = regexp.MustCompile(`^[A-Z]{1,2}[0-9][A-Z0-9]?[0-9][A-Z]{2}$`)
)

// Trim removes the white space and invisible characters around a cell, and the formula ="..." that makes a spreadsheet
// treat a number as text.
func Trim(cell string) string {
	cell = strings.TrimFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || r == 0 || isInvisible(r) })
	if inner, ok := strings.CutPrefix(cell, `="`); ok && strings.HasSuffix(inner, `"`) {
		return strings.TrimSuffix(inner, `"`)
	}
	return cell
}

func isInvisible(r rune) bool { return r > unicode.MaxASCII && unicode.Is(unicode.Cf, r) }

// Text trims a cell whose value will be stored. It rejects a spreadsheet's error values, control characters and the
// replacement character.
func Text(cell string) (string, error) {
	switch cell = Trim(cell); cell {
	case "#N/A", "#REF!", "#VALUE!", "#NAME?", "#DIV/0!", "#NULL!", "#NUM!":
		return "", errSheet
	}
	switch {
	case strings.ContainsFunc(cell, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }):
		return "", errControl
	case strings.ContainsRune(cell, unicode.ReplacementChar):
		return "", errLostLetter
	}
	return cell, nil
}

// OneLine trims a cell, reduces all white space to single spaces, removes invisible characters and composes accents.
func OneLine(cell string) string {
	return norm.NFC.String(strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		if isInvisible(r) {
			return -1
		}
		return r
	}, Trim(cell))), " "))
}

// Code trims a cell that is not a name. It converts full-width digits, and removes the leading apostrophe with which a
// spreadsheet marks text and the zero fraction of a number that was saved as a decimal.
func Code(cell string) string {
	text := strings.TrimSpace(strings.TrimPrefix(norm.NFKC.String(Trim(cell)), "'"))
	if i := strings.IndexAny(text, ".,"); i > 0 && isDigits(text[:i]) && strings.Trim(text[i+1:], "0") == "" {
		return text[:i]
	}
	return text
}

func isDigits(text string) bool { return strings.Trim(text, "0123456789") == "" }

// IsPlaceholder reports whether a trimmed cell is one of the words that databases or people write for an empty one.
func IsPlaceholder(text string) bool {
	switch strings.ToLower(text) {
	case "null", "n/a", "na", "nan", "none", "nil", "-", `\n`:
		return true
	}
	return false
}

// Heading returns the letters and digits of a column name in lower case, which is the form in which names are compared.
func Heading(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// withoutExponent converts a number such as 9.990000018E+09 to its digits. It fails if the mantissa has lost any.
func withoutExponent(text string) (string, error) {
	if !strings.ContainsAny(text, "Ee") {
		return text, nil
	}
	m := exponentPattern.FindStringSubmatch(text)
	switch {
	case m == nil:
		return text, nil
	case m[3] != strconv.Itoa(len(m[2])):
		return "", ErrRounded
	}
	return m[1] + m[2], nil
}

// NHSNumber parses an NHS number, which may be grouped or formatted as any other number.
func NHSNumber(cell string) (fhir.Number, error) {
	text, err := withoutExponent(Code(cell))
	switch {
	case err != nil:
		return "", err
	case text == "":
		return "", ErrEmpty
	}
	number, ok := fhir.ReadNumber(strings.ReplaceAll(strings.ReplaceAll(text, ",", ""), ".", "")) // thousands separators
	if !ok {
		return "", errNumber
	}
	return number, nil
}

// Phone returns a phone number. It restores the leading zero of a British number that a spreadsheet saved as a number.
func Phone(cell string) (string, error) {
	text, err := withoutExponent(Code(cell))
	// Without its zero, a number has ten digits. Some that begin with 01 or 0800 have nine.
	if isDigits(text) && (len(text) == 10 && strings.Contains("12378", text[:1]) ||
		len(text) == 9 && (text[0] == '1' || strings.HasPrefix(text, "800"))) {
		return "0" + text, nil
	}
	return text, err
}

// Postcode returns a postcode in capitals. A whole British postcode gets one space before its last three characters.
func Postcode(cell string) string {
	text := strings.ToUpper(Code(cell))
	if joined := strings.ReplaceAll(text, " ", ""); postcodePattern.MatchString(joined) {
		return joined[:len(joined)-3] + " " + joined[len(joined)-3:]
	}
	return text
}

var finalPostcode = regexp.MustCompile(`(?i)(?:^|[ ,;.]+)([A-Z]{1,2}[0-9][A-Z0-9]? ?[0-9][A-Z]{2})` +
	`([ ,;.]+(?:U\.?K|GB|United Kingdom|Great Britain|England|Wales|Scotland|Northern Ireland))*[ ,;.]*$`)

// CutPostcode splits a line of an address into the British postcode at its end, if any, and the rest. The name of the
// country may follow the postcode.
func CutPostcode(line string) (rest, postcode string) {
	at := finalPostcode.FindStringSubmatchIndex(line)
	if at == nil {
		return line, ""
	}
	return strings.Trim(line[:at[0]]+line[at[3]:], " ,;."), Postcode(line[at[2]:at[3]])
}
