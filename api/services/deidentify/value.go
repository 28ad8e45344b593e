package deidentify

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
)

// Type is the kind of identifier that is pseudonymised.
type Type string

// The supported types.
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

// maxValueBytes limits the length of a free-form ID.
const maxValueBytes = 64

// postcodePattern matches a postcode without its space.
var postcodePattern = regexp.MustCompile(`^[A-Z]{1,2}[0-9][A-Z0-9]?[0-9][A-Z]{2}$`)

// canonical normalises a value, so that equal values have equal pseudonyms. It reports false for an invalid value.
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
	value = strings.TrimSpace(value) // columns in files are often padded
	ok := value != "" && len(value) <= maxValueBytes && utf8.ValidString(value) && strings.IndexFunc(value, unicode.IsControl) < 0
	return value, ok
}

// padded appends the value padded to whole blocks, so that a pseudonym does not reveal its exact length.
func padded(dst []byte, value string) []byte {
	dst = append(append(dst, value...), 0x80)
	for len(dst)%blockBytes != 0 {
		dst = append(dst, 0)
	}
	return dst
}
