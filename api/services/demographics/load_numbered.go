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

// ownIDSystem is the identifier system for the source ID from which a test number was derived.
const ownIDSystem = "urn:vertebra:own-id"

// errNoID means that a Patient has neither an NHS number nor an ID from which to derive one.
var errNoID = errors.New("it has neither an NHS number nor an id")

// numberForm matches text formatted as an NHS number, whether or not it is valid.
var numberForm = regexp.MustCompile(`^\s*[0-9]{3}[\s-]?[0-9]{3}[\s-]?[0-9]{4}\s*$`)

// HasNumber reports whether a Patient has an ID or identifier that looks like an NHS number.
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

// WithTestNumber assigns a test NHS number to a Patient that has none, such as a foreign or synthetic patient. It
// returns any other line unchanged, with given set to false.
//
// The number depends only on the Patient's ID, so it is the same in every file. Two IDs can collide, so the ID is
// stored as an identifier and Load rejects the second.
func WithTestNumber(line []byte) (numbered []byte, given bool, err error) {
	v, err := fhir.ParseJSON(line)
	if err != nil {
		return line, false, nil // the node reports the error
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

// testNumber hashes an ID to one of 90 million NHS numbers that start with 9, which are never issued. It avoids the 999
// range, which the sandbox uses.
func testNumber(id string) fhir.Number {
	for sum := sha256.Sum256([]byte(id)); ; sum = sha256.Sum256(sum[:]) {
		nine := 900_000_000 + binary.BigEndian.Uint64(sum[:])%99_000_000
		if n, ok := fhir.NumberFor(fmt.Sprint(nine)); ok { // one in eleven has no check digit
			return n
		}
	}
}

// checkTestNumber rejects the seed if its test number belongs to a different source ID.
func (s Seed) checkTestNumber(stored []byte) error {
	if s.ownID == "" || gjson.GetBytes(stored, `identifier.#(system=="`+ownIDSystem+`").value`).Str == s.ownID {
		return nil
	}
	return issues.NewIssue(issues.CodeInvalidValue, "Invalid value - the test number of its id is that of another person")
}
