package demographics

import (
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
)

// CheckDetails validates a partial Patient with corrected or new demographics, and returns its elements normalised as
// by a load. deceasedDateTime records an informal death, and a deceasedBoolean of false withdraws one.
func (BackOffice) CheckDetails(sent *fhir.Value, now time.Time) (*fhir.Value, error) {
	const anyNumber = "9000000009" // a seed needs one
	patient, details := fhir.Object("resourceType", "Patient", "id", anyNumber), fhir.NewObject()
	for _, p := range sent.Properties {
		switch p.Name {
		case "resourceType":
		case "name", "gender", "birthDate", "address", "telecom", "generalPractitioner", "deceasedDateTime":
			patient.Set(p.Name, p.Value)
		case "deceasedBoolean":
			if p.Value.Text != "false" {
				return nil, issues.InvalidValue(valueText(p.Value), p.Name)
			}
			details.Set(p.Name, p.Value)
		default:
			return nil, issues.AdditionalProperties(fhir.Truncate(p.Name))
		}
	}
	s, err := ParseSeedAt(patient.JSON(), now)
	if err != nil {
		return nil, err
	}
	normalised, err := fhir.ParseJSON(s.body(1))
	if err != nil {
		return nil, err
	}
	for _, p := range patient.Properties[2:] {
		value := normalised.Get(p.Name)
		if value == nil { // its period has ended
			return nil, issues.MissingValue(p.Name)
		}
		for _, item := range value.List() {
			item.Delete("id")
		}
		details.Set(p.Name, value)
	}
	if details.Get("name") != nil && !people.DemographicsOf(details.JSON()).HasName {
		return nil, issues.MissingValue("name with the use usual")
	}
	if registration := details.Get("generalPractitioner").At(0).Get("identifier"); registration.Get("value") != nil {
		if registration.Get("period") == nil {
			registration.Set("period", periodFrom(now))
		}
	} else if details.Get("generalPractitioner") != nil {
		return nil, issues.MissingValue("generalPractitioner/0/identifier/value")
	}
	return details, nil
}

// applyDetails replaces the elements of a Patient with a result of CheckDetails, which may be nil. It leaves a formal
// death as it is, because only its registration may change it.
func applyDetails(patient, details *fhir.Value, now time.Time) {
	if details == nil {
		return
	}
	for _, p := range details.Clone().Properties {
		switch death := people.DeathOf(patient.JSON()); {
		case p.Name != "deceasedDateTime" && p.Name != "deceasedBoolean":
			patient.Set(p.Name, p.Value)
		case !death.Formal && (death.Dead || p.Name == "deceasedDateTime"):
			setInformalDeath(patient, p.Value.Str(), now)
		}
	}
	assignItemIDs(patient)
}

// setInformalDeath records an informal death, or withdraws it if date is empty.
func setInformalDeath(patient *fhir.Value, date string, now time.Time) {
	canonicalURLs(patient)
	notification := informalDeath()
	parts := notification.Get("extension")
	parts.Items = append(parts.Items, effectiveDate(now))
	patient.Delete("deceasedBoolean")
	if date != "" {
		patient.Set("deceasedDateTime", fhir.NewString(date))
	} else {
		patient.Delete("deceasedDateTime")
		coding := parts.At(0).Get("valueCodeableConcept").Get("coding").At(0)
		coding.Set("code", fhir.NewString(deathRemoved))
		coding.Set("display", fhir.NewString("Removed"))
	}
	old := deathNotification(patient)
	others := slices.DeleteFunc(patient.Get("extension").List(), func(e *fhir.Value) bool { return e == old })
	patient.Set("extension", fhir.NewArray(append(others, notification)...))
}
