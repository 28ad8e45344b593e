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
	errSecurity = errors.New("is not U, R or V")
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

func readYes(text string) (bool, error) {
	switch strings.ToLower(tabular.Code(text)) {
	case "y", "yes", "true", "1", "t":
		return true, nil
	case "n", "no", "false", "0", "f":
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

func readSecurity(text string) (string, error) {
	switch text = strings.ToUpper(tabular.Code(text)); text {
	case "U", "R", "V":
		return text, nil
	}
	return "", errSecurity
}
