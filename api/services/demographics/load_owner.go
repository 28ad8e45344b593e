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

// The reasons for rejecting a line about another person. The loader prints them.
const (
	describesAnother     = "the NHS number belongs to a patient with another name and date of birth"
	undoesIdentification = "the line would undo an identification"
)

// checkSamePerson returns an error if the seed describes another person than the stored Patient old. It compares the
// names and birth dates since the version repaired. news has the parts that the seed's source has changed.
func (s Seed) checkSamePerson(r record.Reader, old record.Record, repaired uint64, news partSet) error {
	sent, stored := people.FieldsOf(s.body(1)), people.FieldsOf(old.Body)
	if sent.BirthDate != nil && bytes.Equal(sent.BirthDate, stored.BirthDate) { // as for most lines
		return nil
	}
	known, err := knownIdentity(r, old, repaired)
	if err != nil {
		return err
	}
	details, current := detailsIn(sent), matching.StoredDetails(stored.Demographics())
	if !matching.IsOwner(details, current, known) {
		return issues.NewIssue(issues.CodeInvalidValue, "Invalid value - "+describesAnother)
	}
	// Placeholders contradict no one, but a line, unlike a result, would replace the patient's name with them.
	if details.IsUnidentified() && !current.IsUnidentified() && news&nameParts != 0 {
		return undoError(undoesIdentification)
	}
	return nil
}

// knownIdentity returns the names and birth dates that a stored Patient has had since the version repaired.
func knownIdentity(r record.Reader, patient record.Record, repaired uint64) (known matching.Identity, err error) {
	stored, _, err := r.Get(record.Key{Subject: patient.Key.Subject, Table: record.Register})
	if err != nil {
		return known, err
	}
	register, err := DecodeRegister(stored.Body)
	if err != nil {
		return known, err
	}
	for _, name := range register.History.Name {
		known.Add(matching.Details{Names: []matching.Name{nameIn(name)}})
	}
	known.Births = append(known.Births, register.History.BirthDate...)
	// A line that replaces the whole record replaces the register too, so earlier versions may have further values.
	versions := 0
	for rec, err := range r.History(patient.Key) {
		if err != nil {
			return known, err
		}
		if versions++; versions > maxDescribedVersions || rec.Version < repaired {
			break
		}
		known.Add(detailsIn(people.FieldsOf(rec.Body)))
	}
	return known, nil
}

// detailsIn returns the names, the birth date and the postcode in a normalised Patient.
func detailsIn(fields people.Fields) matching.Details {
	d := matching.StoredDetails(fields.Demographics())
	for name := range fhir.RawItems(fields.Name) {
		if other := nameIn(name); other != d.Names[0] {
			d.Names = append(d.Names, other)
		}
	}
	return d
}

// nameIn reads the JSON of a HumanName.
func nameIn(text []byte) matching.Name {
	var given []string
	for _, word := range gjson.GetBytes(text, "given").Array() {
		given = append(given, word.Str)
	}
	return matching.NewName(gjson.GetBytes(text, "family").Str, given)
}
