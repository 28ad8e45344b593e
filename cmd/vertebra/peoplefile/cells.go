package peoplefile

import (
	"errors"
	"regexp"
	"strings"

	"vertebra/api/framework/tabular"
)

// Errors for invalid cells. None includes the cell's content.
var (
	errSex      = errors.New("is not male, female, other, unknown, or 1, 2, 9, 0 of the NHS data dictionary")
	errYes      = errors.New("is neither yes nor no")
	errSecurity = errors.New("is not U, R or V, nor a flag such as S, Y or N")
	errTwice    = errors.New("was encoded twice, as in Ã© for é: export the table again as CSV UTF-8")
	errAlive    = errors.New("says no, but the row has a date of death")
	errPractice = errors.New("is not a practice code such as A81001")
)

var practicePattern = regexp.MustCompile(`^[A-Z0-9]{3,10}$`)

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

// readSex parses a FHIR gender or a code from the NHS data dictionary.
func readSex(text string) (string, error) {
	switch strings.ToLower(tabular.Code(text)) {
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

// readDead parses a cell that says whether a patient has died.
func readDead(text string) (bool, error) {
	switch strings.ToLower(tabular.Code(text)) {
	case "y", "yes", "true", "1", "t", "dead", "deceased", "died", "formal", "informal":
		return true, nil
	case "n", "no", "false", "0", "f", "alive", "living":
		return false, nil
	}
	return false, errYes
}

func readPractice(text string) (string, error) {
	if text = strings.ToUpper(tabular.Code(text)); !practicePattern.MatchString(text) {
		return "", errPractice
	}
	return text, nil
}

// readSecurity parses a confidentiality code or a sensitive flag. It returns "" for a flag that is not set and for
// HL7's ordinary levels, because neither lifts a restriction.
func readSecurity(text string) (string, error) {
	switch strings.ToLower(tabular.Code(text)) {
	case "u", "unrestricted":
		return "U", nil
	case "r", "restricted", "s", "sensitive", "y", "yes", "true", "t", "1":
		return "R", nil
	case "v", "very restricted":
		return "V", nil
	case "n", "normal", "l", "m", "no", "false", "f", "0":
		return "", nil
	}
	return "", errSecurity
}

// isFormalDeath reports whether a cell has the national death status 2. In any other column, 2 may mean no.
func isFormalDeath(column, text string) bool {
	if tabular.Code(text) != "2" {
		return false
	}
	name := tabular.Heading(column)
	return strings.Contains(name, "deathstatus") || strings.Contains(name, "deathnotification")
}
