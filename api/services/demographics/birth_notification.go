package demographics

import (
	"context"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// NotificationHeader is the response header that carries the ID of a birth notification.
const NotificationHeader = "notification-id"

// The entries of a birth notification, in their usual order.
const (
	entryBaby = iota
	entryWeight
	entryStillbirth
	entryGestation
	entryFoetuses
	entryAbnormality
	entryRelation
	entryMother
	entryOrganization
	entryLocation
	entryCareTeam
	entryPractitioner
	birthEntries
)

// tooLong replaces a large value in an error message.
const tooLong = "<json too long to display>"

// ParseIgnorePotential parses the ignore_potential_matches parameter of a create or a birth notification.
func ParseIgnorePotential(text string) (bool, error) {
	const name = "ignore_potential_matches"
	return queryValues{map[string][]string{name: {text}}}.boolean(name)
}

// ParseBirth parses the transaction Bundle sent to POST /Patient/$process-birth-details. If ignorePotential is set,
// only an exact duplicate prevents the creation.
//
// The newborn is stored as a Patient with a place of birth and any death, and the mother as a related person. The
// observations, the place of delivery and the notifier are published in the birth event, but are not stored.
func ParseBirth(body []byte, ignorePotential bool, now time.Time) (NewPatient, error) {
	v, err := parseCreateBody(body)
	if err != nil {
		return NewPatient{}, err
	}
	b := &birth{usage: ignored.Usage{}}
	for i, e := range v.Get("entry").List() {
		resource := e.Get("resource")
		if place, ok := b.roleOf(resource); ok {
			b.entries[place] = birthEntry{resource, "entry/" + strconv.Itoa(i) + "/resource/"}
		}
	}
	for _, e := range b.entries {
		if e.resource == nil {
			return NewPatient{}, issues.TooFewValues(tooLong, "entry")
		}
	}
	b.baby = form{
		patient: b.entries[entryBaby].resource, at: b.entries[entryBaby].at, now: now,
		extensions: []string{extensionNHSLanguage, extensionPreference, extensionBirthPlace},
	}
	for _, rule := range []func() error{b.checkNameUse, b.baby.check, b.checkObservations, b.checkMother} {
		if err := rule(); err != nil {
			return NewPatient{}, err
		}
	}
	death, err := b.death()
	if err != nil {
		return NewPatient{}, err
	}
	n := newPatientFrom(b.baby, death, b.usage)
	n.newborn, n.ignorePotential = true, ignorePotential
	n.mother, _ = fhir.ParseNumber(b.motherNumber().Str())
	n.motherPatient, n.secondMother = b.entries[entryMother].resource, b.findSecondMother(n.mother)
	n.notification = b.eventDetails()
	b.useStructure(v)
	n.ignoredFields = b.usage.Fields("Bundle", v)
	return n, nil
}

// birth holds the resources of a birth notification by role.
type birth struct {
	baby    form
	entries [birthEntries]birthEntry
	// usage collects the fields that are stored, published or acted on.
	usage ignored.Usage
}

// birthEntry is a resource and its path in the Bundle.
type birthEntry struct {
	resource *fhir.Value
	at       string
}

// roleOf returns the role of a resource in the notification. The first Patient is the baby, and the second is the
// mother.
func (b *birth) roleOf(resource *fhir.Value) (int, bool) {
	switch resource.Get("resourceType").Str() {
	case "Patient":
		if b.entries[entryBaby].resource == nil {
			return entryBaby, true
		}
		return entryMother, true
	case "Observation":
		switch resource.Get("code").Get("coding").At(0).Get("code").Str() {
		case "364589006":
			return entryWeight, true
		case "237364002":
			return entryStillbirth, true
		case "268477000":
			return entryGestation, true
		case "246435002":
			return entryFoetuses, true
		case "66091009":
			return entryAbnormality, true
		}
		return 0, false
	case "RelatedPerson":
		return entryRelation, true
	case "Organization":
		return entryOrganization, true
	case "Location":
		return entryLocation, true
	case "CareTeam":
		return entryCareTeam, true
	case "Practitioner":
		return entryPractitioner, true
	}
	return 0, false
}

// checkNameUse runs first, because the public API reports a missing name use before any other missing field.
func (b *birth) checkNameUse() error {
	name := b.baby.patient.Get("name").At(0)
	if isObject(name) && absent(name.Get("use")) {
		return b.baby.missing("name/0/use")
	}
	return nil
}

func isIntBetween(v *fhir.Value, low, high int) bool {
	n, err := strconv.Atoi(v.Text)
	return v.Kind == fhir.KindNumber && err == nil && low <= n && n <= high
}

func (b *birth) checkObservations() error {
	for _, rule := range []struct{ place, low, high int }{
		{entryWeight, 1, 9999}, {entryGestation, 1, 99},
	} {
		e := b.entries[rule.place]
		value := e.resource.Get("valueQuantity").Get("value")
		if absent(value) {
			return issues.MissingValue(e.at + "valueQuantity/value")
		}
		if !isIntBetween(value, rule.low, rule.high) {
			return issues.InvalidValue(valueText(value), e.at+"valueQuantity/value")
		}
	}
	at := b.entries[entryStillbirth].at + "valueCodeableConcept/coding/0/code"
	switch code := b.stillbirth(); code {
	case "1", "2", "3", "4":
		return nil
	case "":
		return issues.MissingValue(at)
	default:
		return issues.InvalidValue(code, at)
	}
}

func (b *birth) stillbirth() string {
	return b.entries[entryStillbirth].resource.Get("valueCodeableConcept").Get("coding").At(0).Get("code").Str()
}

func (b *birth) motherNumber() *fhir.Value {
	return b.entries[entryMother].resource.Get("identifier").At(0).Get("value")
}

func (b *birth) checkMother() error {
	e := b.entries[entryMother]
	value := b.motherNumber()
	if absent(value) {
		return issues.MissingValue(e.at + "identifier/0/value")
	}
	if _, ok := fhir.ParseNumber(value.Str()); !ok {
		return issues.InvalidValue(valueText(value), e.at+"identifier/0/value")
	}
	if date := e.resource.Get("birthDate"); date != nil {
		if _, ok := fhir.ParseDate(date.Str()); !ok {
			return issues.InvalidValue(valueText(date), e.at+"birthDate")
		}
	}
	return nil
}

// findSecondMother returns an error if the mother's Patient or RelatedPerson has another NHS number than hers.
func (b *birth) findSecondMother(mother fhir.Number) error {
	for _, e := range [...]birthEntry{b.entries[entryMother], b.entries[entryRelation]} {
		for i, identifier := range e.resource.Get("identifier").List() {
			n, valid := fhir.ReadNumber(matching.NumberIn(identifier))
			if valid && n != mother && identifier.Get("use").Str() != "old" {
				path := e.at + indexed("identifier", i) + "/value"
				return issues.NewIssue(issues.CodeInvalidValue,
					"Invalid value - a second NHS number of the mother is in field '"+path+"'")
			}
		}
	}
	return nil
}

// checkMotherIsOwner returns an error if a notification may link the newborn to another person than the mother that it
// describes. The sandbox gets a warning instead.
func (s *server) checkMotherIsOwner(ctx context.Context, n NewPatient) (warning string, err error) {
	if n.secondMother != nil && s.env.Sandbox {
		return matching.OtherPersonWarning, nil
	}
	if n.secondMother != nil {
		return "", n.secondMother
	}
	check := matching.OwnerCheck{Env: s.env, Index: Index{}}
	ownership, err := check.Compare(ctx, n.mother, n.motherPatient)
	if err != nil {
		return "", err
	}
	return check.Respond(ownership, "The mother's Patient")
}

// motherWrite returns the write of a RelatedPerson that refers to the mother's record, effective from the date of
// birth.
func (n NewPatient) motherWrite(c Creation) record.Write {
	id := c.NewID()
	coding := fhir.Object("system", "http://hl7.org/fhir/ValueSet/relatedperson-relationshiptype",
		"code", "MTH", "display", "mother")
	mother := fhir.Object("resourceType", "RelatedPerson", "id", id,
		"patient", fhir.Object("identifier", newIdentifier(people.NumberSystem, string(n.mother))),
		"active", true, "period", fhir.Object("start", n.patient.Get("birthDate")),
		"relationship", fhir.Array(fhir.Object("coding", fhir.Array(coding))))
	return record.Write{
		Key:     record.Key{Subject: record.Subject(c.Claim.Number), Table: record.RelatedPersons, Rest: id},
		Version: 1, KeepHistory: true, Body: mother.JSON(),
	}
}
