package demographics

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
)

// ownIDSystem is that of the identifier from which a test number was made.
const ownIDSystem = "urn:vertebra:own-id"

// errNoID is returned for a Patient without an NHS number that has no id to make a test number from either.
var errNoID = errors.New("it has neither an NHS number nor an id")

// numberForm is how an NHS number is written, be it a valid one or not.
var numberForm = regexp.MustCompile(`^\s*[0-9]{3}[\s-]?[0-9]{3}[\s-]?[0-9]{4}\s*$`)

// HasNumber reports whether a Patient has anything that is meant as an NHS number.
func HasNumber(patient *fhir.Value) bool {
	if numberForm.MatchString(patient.Get("id").Str()) {
		return true
	}
	for _, identifier := range patient.Get("identifier").List() {
		system := identifier.Get("system").Str()
		meant := system == "" || isNHSNumberSystem(system) || strings.Contains(strings.ToLower(system), "nhs")
		if meant && numberForm.MatchString(identifier.Get("value").Str()) {
			return true
		}
	}
	return false
}

// WithTestNumber returns a line of a load with an NHS number for a Patient who has none, as people from other countries
// and from generators. Any other line is returned as it is, with given unset.
//
// The number depends on the Patient's own id alone, so that whatever file names the person means the same record. Two ids may
// lead to one number, for there are more ids than numbers. So the id goes with the Patient, and Load refuses the second.
func WithTestNumber(line []byte) (numbered []byte, given bool, err error) {
	v, err := fhir.ParseJSON(line)
	if err != nil {
		return line, false, nil // the node says what is wrong with it
	}
	patient := v
	if resource := v.Get("resource"); resource != nil {
		patient = resource
	}
	identifiers := patient.Get("identifier")
	if patient.Get("resourceType").Str() != "Patient" || !absent(identifiers) && !isArray(identifiers) || HasNumber(patient) {
		return line, false, nil
	}
	id := patient.Get("id").Str()
	if id == "" {
		return nil, false, errNoID
	}
	number := string(testNumber(id))
	patient.Set("id", fhir.NewString(number))
	all := append([]*fhir.Value{newIdentifier(people.NumberSystem, number)}, identifiers.List()...)
	patient.Set("identifier", fhir.NewArray(append(all, newIdentifier(ownIDSystem, id))...))
	return v.JSON(), true, nil
}

func newIdentifier(system, value string) *fhir.Value {
	return fhir.Object("system", system, "value", value)
}

// testNumber makes an NHS number of an id. Numbers that begin with 9 are issued to nobody. Those with 999 are left to the
// people whom a sandbox makes up or creates: among the 90 million others, two of 100,000 ids seldom meet.
func testNumber(id string) fhir.Number {
	for sum := sha256.Sum256([]byte(id)); ; sum = sha256.Sum256(sum[:]) {
		nine := 900_000_000 + binary.BigEndian.Uint64(sum[:])%99_000_000
		if n, ok := fhir.NumberFor(fmt.Sprint(nine)); ok { // one in eleven has no check digit
			return n
		}
	}
}

// checkOwner refuses a person under a test number that another person has.
func (s Seed) checkOwner(stored []byte) error {
	if s.ownID == "" || gjson.GetBytes(stored, `identifier.#(system=="`+ownIDSystem+`").value`).Str == s.ownID {
		return nil
	}
	return issues.NewIssue(issues.CodeInvalidValue, "Invalid value - the test number of its id is that of another person")
}
