package demographics

import (
	"bytes"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// describesAnother is the reason for rejecting a line about another person. The loader prints it.
const describesAnother = "the NHS number belongs to a patient with another name and date of birth"

// checkSamePerson returns an error if the seed shares no name and no birth date with any that the stored patient old
// has had, since the version repaired.
func (s Seed) checkSamePerson(r record.Reader, old record.Record, repaired uint64) error {
	sent := people.FieldsOf(s.body(1))
	if sent.BirthDate != nil && bytes.Equal(sent.BirthDate, people.FieldsOf(old.Body).BirthDate) { // as for most lines
		return nil
	}
	details := matching.Details{Birth: fhir.RawText(sent.BirthDate)}
	for name := range fhir.RawItems(sent.Name) {
		details.Names = append(details.Names, nameIn(name))
	}

	stored, _, err := r.Get(record.Key{Subject: s.Subject(), Table: record.Register})
	if err != nil {
		return err
	}
	register, err := DecodeRegister(stored.Body)
	if err != nil {
		return err
	}
	var names []matching.Name
	for _, name := range register.History.Name {
		names = append(names, nameIn(name))
	}
	births := register.History.BirthDate
	// A line that replaces the whole record replaces the register too, so earlier versions may have further values.
	versions := 0
	for rec, err := range r.History(old.Key) {
		if err != nil {
			return err
		}
		if versions++; versions > maxDescribedVersions || rec.Version < repaired {
			break
		}
		fields := people.FieldsOf(rec.Body)
		births = append(births, fhir.RawText(fields.BirthDate))
		for name := range fhir.RawItems(fields.Name) {
			names = append(names, nameIn(name))
		}
	}

	if matching.SharesNothing(details, names, births) {
		return issues.NewIssue(issues.CodeInvalidValue, "Invalid value - "+describesAnother)
	}
	return nil
}

// nameIn reads the JSON of a HumanName.
func nameIn(text []byte) matching.Name {
	var given []string
	for _, word := range gjson.GetBytes(text, "given").Array() {
		given = append(given, word.Str)
	}
	return matching.NewName(gjson.GetBytes(text, "family").Str, given)
}
