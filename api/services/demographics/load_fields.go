package demographics

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
)

// Field names a part of a patient that a line can state by itself, in pds.fields.
type Field string

// The fields. The parts of a name are those of the usual name, and the parts of an address those of the home address.
const (
	FieldTitle       Field = "title"
	FieldFirstName   Field = "firstName"
	FieldMiddleNames Field = "middleNames"
	FieldSurname     Field = "surname"
	FieldSuffix      Field = "suffix"
	FieldGender      Field = "gender"
	FieldBirthDate   Field = "birthDate"
	// FieldAddress is all the lines of the address, and FieldStreet only the first ones.
	FieldAddress     Field = "address"
	FieldStreet      Field = "street"
	FieldPostcode    Field = "postcode"
	FieldHomePhone   Field = "homePhone"
	FieldMobilePhone Field = "mobilePhone"
	FieldWorkPhone   Field = "workPhone"
	FieldEmail       Field = "email"
	FieldPractice    Field = "practice"
)

// allFields lists the fields in the order of their bits in a fieldSet, which is stored.
var allFields = [...]Field{
	FieldTitle, FieldFirstName, FieldMiddleNames, FieldSurname, FieldSuffix, FieldGender, FieldBirthDate, FieldAddress,
	FieldStreet, FieldPostcode, FieldHomePhone, FieldMobilePhone, FieldWorkPhone, FieldEmail, FieldPractice,
}

// fieldSet is a set of fields. As the fields that a line states, zero means the whole record.
type fieldSet uint32

// statusFields stands for the death, the confidentiality and the status of the number, which any line may state. Alone,
// it is the set of a line that states no details.
const statusFields fieldSet = 1 << 30

func setOf(fields ...Field) (set fieldSet) {
	for _, f := range fields {
		set |= 1 << slices.Index(allFields[:], f)
	}
	return set
}

func (set fieldSet) has(f Field) bool { return set&setOf(f) != 0 }

// readFields parses pds.fields.
func (s *Seed) readFields(pds *fhir.Value) error {
	list := pds.Get("fields")
	if list == nil {
		return nil
	}
	if !isArray(list) {
		return seedError(list, "pds/fields")
	}
	if len(list.Items) == 0 {
		s.fields = statusFields
	}
	for i, item := range list.Items {
		f := Field(item.Str())
		if !slices.Contains(allFields[:], f) {
			return seedError(item, indexed("pds/fields", i))
		}
		s.fields |= setOf(f)
	}
	for _, name := range [...]string{"history", "hidden"} { // such a line keeps the stored ones
		if pds.Get(name) != nil {
			return issues.AdditionalProperties(name)
		}
	}
	s.keepsMerge = true
	return nil
}

// statementOf returns what the seed says about its patient, whose normalised form is given.
func (s *Seed) statementOf(patient *fhir.Value) statement {
	h, stated := hashParts(patient), everyPart&^statusParts
	if s.fields != 0 {
		stated = s.fields.parts(patient)
	}
	if s.fields.hasOnlyMiddleNames() {
		h[partMiddleNames] = 0
		h.addText(partMiddleNames, strings.Join(wordsIn(usualName(patient).Get("given")), " "))
	}
	if !s.register.IsZero() {
		h[partRegister] = hashPair(hashValues(s.register.History), hashValues(s.register.Hidden))
	}
	if s.status.State != people.Live || s.statesValidity {
		into, _ := s.Merges()
		h.addText(partNumberStatus, fmt.Sprintf("%d %s %t %t", s.status.State, into, s.statesValidity, s.keepsMerge))
	}
	if patient.Get("birthDate") == nil { // it identifies the patient, so nothing clears it
		stated &^= 1 << partBirthDate
	}
	stated = stated.with(partSecurity, s.security != 0).with(partDeath, s.alive || h[partDeath] != 0)
	return h.statement(stated.with(partNumberStatus, !s.keepsMerge || h[partNumberStatus] != 0))
}

func hashValues(v Values) (sum uint64) {
	for _, list := range [...][]json.RawMessage{v.Name, v.Address, v.Telecom} {
		for _, item := range list {
			sum = hashPair(sum, xxhash.Sum64(item))
		}
	}
	for _, text := range slices.Concat(v.Gender, v.BirthDate) {
		sum = hashPair(sum, xxhash.Sum64String(text))
	}
	return sum
}

// parts returns the details that a line with these fields states.
func (set fieldSet) parts(line *fhir.Value) partSet {
	_, middle := splitGiven(usualName(line))
	home := ofUse(line.Get("address").List(), "home")
	parts := partSet(0).
		with(partTitle, set.has(FieldTitle)).
		with(partFirstName, set.has(FieldFirstName)).
		// A source without a field for middle names may write them after the first name.
		with(partMiddleNames, set.has(FieldMiddleNames) || set.has(FieldFirstName) && len(middle) > 0).
		with(partSurname, set.has(FieldSurname)).
		with(partSuffix, set.has(FieldSuffix)).
		with(partGender, set.has(FieldGender)).
		with(partBirthDate, set.has(FieldBirthDate)).
		with(partPostcode, set.has(FieldPostcode)).
		with(partHomePhone, set.has(FieldHomePhone)).
		with(partMobilePhone, set.has(FieldMobilePhone)).
		with(partWorkPhone, set.has(FieldWorkPhone)).
		with(partEmail, set.has(FieldEmail)).
		with(partPractice, set.has(FieldPractice))
	switch lines := len(home.Get("line").List()); {
	case set.has(FieldAddress), set.has(FieldStreet) && lines == 0:
		parts |= lineParts
	case set.has(FieldStreet):
		parts |= lineParts & (1<<(int(partFirstLine)+min(lines, int(partCount))) - 1)
	default:
		return parts
	}
	// A source without a field for the postcode may have it at the end of a line.
	return parts.with(partPostcode, home.Get("postalCode") != nil)
}

// hasOnlyMiddleNames reports whether a line's given names lack the first one.
func (set fieldSet) hasOnlyMiddleNames() bool {
	return set.has(FieldMiddleNames) && !set.has(FieldFirstName)
}

func usualName(patient *fhir.Value) *fhir.Value { return ofUse(patient.Get("name").List(), "usual") }

// textsIn returns the strings of a list, which may be nil.
func textsIn(list *fhir.Value) (texts []string) {
	for _, item := range list.List() {
		texts = append(texts, item.Str())
	}
	return texts
}

func wordsIn(list *fhir.Value) []string { return strings.Fields(strings.Join(textsIn(list), " ")) }

func listOf(texts []string) *fhir.Value {
	list := fhir.NewArray()
	for _, text := range texts {
		list.Items = append(list.Items, fhir.NewString(text))
	}
	return list
}
