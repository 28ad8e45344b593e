package deidentify

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
)

// Type is what a value is.
type Type string

// The types of the contract.
const (
	NHSNumber      Type = "nhs-number"
	PersonID       Type = "person-id"
	LocalPatientID Type = "local-patient-id"
	Postcode       Type = "postcode"
	DateOfBirth    Type = "date-of-birth"
	DateOfDeath    Type = "date-of-death"
)

func types() []Type {
	return []Type{NHSNumber, PersonID, LocalPatientID, Postcode, DateOfBirth, DateOfDeath}
}

// maxValueBytes bounds an id that is not ours to know the form of.
const maxValueBytes = 64

// postcodePattern is a postcode without its blank.
var postcodePattern = regexp.MustCompile(`^[A-Z]{1,2}[0-9][A-Z0-9]?[0-9][A-Z]{2}$`)

// canonical is the one spelling of a value, so that equal values give equal
// pseudonyms; false for what is no value of the type.
func (t Type) canonical(value string) (string, bool) {
	switch t {
	case NHSNumber:
		n, ok := fhir.ParseNumber(value)
		return string(n), ok
	case DateOfBirth, DateOfDeath:
		_, ok := fhir.ParseDay(value)
		return value, ok
	case Postcode:
		code := strings.ToUpper(strings.ReplaceAll(value, " ", ""))
		if len(value) > 10 || !postcodePattern.MatchString(code) {
			return "", false
		}
		return code[:len(code)-3] + " " + code[len(code)-3:], true
	}
	value = strings.TrimSpace(value) // which is no part of an id, and a column of a file often has it
	ok := value != "" && len(value) <= maxValueBytes && utf8.ValidString(value) && strings.IndexFunc(value, unicode.IsControl) < 0
	return value, ok
}

// padded is the value as it is encrypted: in whole blocks, so that a short postcode's
// pseudonym is as long as a long one's.
func padded(dst []byte, value string) []byte {
	dst = append(append(dst, value...), 0x80)
	for len(dst)%blockBytes != 0 {
		dst = append(dst, 0)
	}
	return dst
}
