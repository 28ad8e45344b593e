package events

import (
	"cmp"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// birth adds the baby, the mother if she is known, the measurements, the place and the notifier.
func (b *bundle) birth() (focus string) {
	baby, mother, n := b.o.people.after, b.o.mother, b.o.notification
	child, woman, relation, authority := b.uuid(), b.uuid(), b.uuid(), b.uuid()
	about, aboutID := baby, child
	if mother.known() {
		about, aboutID = mother, woman
	}
	focus = b.communication(about, aboutID)
	b.patient(child, baby, "address", b.home(baby), "multipleBirthInteger", parsed(gjson.GetBytes(baby.body, "multipleBirthInteger")),
		"extension", b.babyExtensions(), "_birthDate", birthTime(n.BirthTime),
		"deceasedDateTime", parsed(gjson.GetBytes(baby.body, "deceasedDateTime")))
	if mother.known() {
		b.add(relation, "RelatedPerson", "patient", reference(child),
			"relationship", concept(coding(spineCodes+"PersonRelationshipType-1", "12", "")))
		var practice *fhir.Value
		if mother.practice() != "" {
			practice = fhir.NewArray(fhir.Object("reference", directoryPrefix+mother.practice()))
		}
		b.patient(woman, mother, "link", fhir.NewArray(fhir.Object("other", reference(relation), "type", "seealso")),
			"generalPractitioner", practice)
	}
	b.episode(child, "delivery-place", "Delivery Place", b.uuid(), n.Place, n.PlaceName)
	b.episode(child, "registering-authority", "Registering Authority", authority, cmp.Or(n.Authority, "X26"), "")
	b.observation(child, "364589006", "Birth weight", quantity(n.WeightGrams, "gram", "g"))
	b.observation(child, "412726003", "Length of gestation at birth", quantity(n.Gestation, "week", "wk"))
	delivered := child
	if b.o.mother.known() {
		delivered = woman
	}
	b.observation(delivered, "382341000000101", "Total number of registerable births at delivery", quantity(n.Births, "", ""))
	b.observation(child, "237364002", "Stillbirth", coded("EMS-PDS-StillBornIndicator-1", n.Stillbirth))
	b.observation(child, "1097291000000101", "Suspected congenital abnormality (situation)",
		coded("EMS-PDS-SuspectedCongenitalAbnormalityIndicator-1", n.Abnormality))
	if n.NotifierName != "" {
		b.add(b.uuid(), "Practitioner", "name", fhir.NewArray(fhir.Object("family", n.NotifierName)))
	}
	b.service("urn:uuid:" + authority)
	return focus
}

// birthTime returns the element that adds a time to a birthDate, or nil if the text is not a valid time.
func birthTime(text string) *fhir.Value {
	if at, ok := fhir.ParseDateTime(text); !ok || at.Offset == "" {
		return nil
	}
	const url = "http://hl7.org/fhir/StructureDefinition/patient-birthTime"
	return fhir.Object("extension", fhir.NewArray(fhir.Object("url", url, "valueDateTime", text)))
}

// babyExtensions returns the place of birth and the ethnic category, or nil.
func (b *bundle) babyExtensions() *fhir.Value {
	list := fhir.NewArray()
	gjson.GetBytes(b.o.people.after.body, "extension").ForEach(func(_, e gjson.Result) bool {
		if e.Get("url").Str == "http://hl7.org/fhir/StructureDefinition/patient-birthPlace" || e.Get("valueAddress").Exists() {
			if place := parsed(e.Get("valueAddress")); place != nil {
				list.Items = append(list.Items, fhir.Object("url", "http://hl7.org/fhir/StructureDefinition/birthPlace", "valueAddress", place))
			}
		}
		return true
	})
	if code := b.o.notification.Ethnicity; code != "" {
		list.Items = append(list.Items, fhir.Object("url", careExtension+"EthnicCategory-1",
			"valueCodeableConcept", concept(coding("https://fhir.hl7.org.uk/STU3/CareConnect-EthnicCategory-1", code, ""))))
	}
	if len(list.Items) == 0 {
		return nil
	}
	return list
}

// episode adds an organisation, and an EpisodeOfCare for its role in the birth.
func (b *bundle) episode(child, code, display, organisation, ods, name string) {
	if ods == "" {
		return
	}
	b.add(b.uuid(), "EpisodeOfCare", "status", "active",
		"type", fhir.NewArray(concept(coding(spineCodes+"BirthEpisodeCategory-1", code, display))),
		"patient", reference(child), "managingOrganization", reference(organisation))
	b.organisation(organisation, ods, name)
}

// observationValue is the value[x] field of an Observation.
type observationValue struct {
	member string
	value  *fhir.Value
}

func quantity(value, unit, code string) observationValue {
	if v, err := fhir.ParseJSON([]byte(value)); err != nil || v.Kind != fhir.KindNumber {
		return observationValue{}
	}
	v := fhir.Object("value", &fhir.Value{Kind: fhir.KindNumber, Text: value})
	if unit != "" {
		v.Properties = append(v.Properties, fhir.Object("unit", unit, "system", "http://unitsofmeasure.org", "code", code).Properties...)
	}
	return observationValue{"valueQuantity", v}
}

func coded(system, code string) observationValue {
	if code == "" {
		return observationValue{}
	}
	return observationValue{"valueCodeableConcept", concept(coding(spineCodes+system, code, ""))}
}

func (b *bundle) observation(subject, snomed, display string, m observationValue) {
	if m.value == nil {
		return
	}
	b.add(b.uuid(), "Observation", "status", "final",
		"code", concept(coding("http://snomed.info/sct", snomed, display)), "subject", reference(subject), m.member, m.value)
}
