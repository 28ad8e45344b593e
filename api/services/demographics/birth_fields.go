package demographics

import (
	"slices"
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
)

const extensionBirthTime = "http://hl7.org/fhir/StructureDefinition/patient-birthTime"

// birthTime returns the time of the baby's birth, or nil.
func (b *birth) birthTime() *fhir.Value {
	return itemWithKey(b.baby.patient.Get("_birthDate").Get("extension"), "url", extensionBirthTime).Get("valueDateTime")
}

// eventDetails returns the details of the notification that the birth event publishes, and marks them as used.
func (b *birth) eventDetails() fact.Notification {
	resource := func(role int) *fhir.Value { return b.entries[role].resource }
	// The Organization is the mother's practice. It stands in for a Location that does not identify the place.
	place := resource(entryLocation)
	if absent(place.Get("identifier").At(0).Get("value")) {
		place = resource(entryOrganization)
	}
	n := fact.Notification{
		WeightGrams:  b.quantity(resource(entryWeight), "g", "gram", "grams"),
		Gestation:    b.quantity(resource(entryGestation), "wk", "week", "weeks"),
		Births:       b.text(resource(entryFoetuses).Get("valueInteger")),
		Stillbirth:   b.code(resource(entryStillbirth)),
		Abnormality:  b.code(resource(entryAbnormality)),
		NotifierName: b.text(resource(entryPractitioner).Get("name").At(0).Get("family")),
	}
	if id := place.Get("identifier").At(0); !absent(id.Get("value")) {
		n.Place, n.PlaceName = b.text(id.Get("value")), b.text(place.Get("name"))
		b.usage.Use(id.Get("system"))
	}
	if born := b.birthTime(); isString(born) && b.baby.isInLifetime(born.Text) {
		n.BirthTime = withBritishOffset(born.Text)
		b.usage.Use(itemWithKey(b.baby.patient.Get("_birthDate").Get("extension"), "url", extensionBirthTime))
	}
	for _, e := range b.baby.patient.Get("extension").List() {
		switch url := e.Get("url"); {
		case strings.HasSuffix(url.Str(), "Extension-UKCore-EthnicCategory"):
			n.Ethnicity = b.code(e)
			b.usage.Use(url)
		case url.Str() == extensionAuthority:
			organisation := subExtension(e, "organisationIdentifier")
			n.Authority = short(organisation.Get("valueString"))
			b.usage.Use(url, organisation)
		}
	}
	return n
}

// text returns the text of a string or a number, and marks it as used.
func (b *birth) text(v *fhir.Value) string {
	text := short(v)
	if text != "" {
		b.usage.Use(v)
	}
	return text
}

// code returns the first code in an element's valueCodeableConcept, and marks its coding as used.
func (b *birth) code(element *fhir.Value) string {
	coding := element.Get("valueCodeableConcept").Get("coding").At(0)
	code := short(coding.Get("code"))
	if code != "" {
		b.usage.Use(coding)
	}
	return code
}

// quantity returns the value of an Observation, which is always read in the given unit. Another unit stays unused, so
// that the response names it.
func (b *birth) quantity(observation *fhir.Value, unitNames ...string) string {
	quantity := observation.Get("valueQuantity")
	for _, unit := range [...]*fhir.Value{quantity.Get("code"), quantity.Get("unit")} {
		if slices.Contains(unitNames, strings.ToLower(unit.Str())) {
			b.usage.Use(unit, quantity.Get("system"))
		}
	}
	return b.text(quantity.Get("value"))
}

// useStructure marks the fields that only say what an entry is and what it is about.
func (b *birth) useStructure(bundle *fhir.Value) {
	b.usage.Use(bundle.Get("resourceType"), bundle.Get("type"))
	for _, entry := range bundle.Get("entry").List() {
		resource := entry.Get("resource")
		if !slices.ContainsFunc(b.entries[:], func(e birthEntry) bool { return e.resource == resource }) {
			continue
		}
		b.usage.Use(entry.Get("fullUrl"), entry.Get("request"), resource.Get("resourceType"),
			resource.Get("subject"), resource.Get("patient"), resource.Get("code").Get("coding").At(0))
		if status := resource.Get("status"); status.Str() == "final" || status.Str() == "active" {
			b.usage.Use(status)
		}
	}
	mother := b.entries[entryMother].resource
	b.usage.Use(mother.Get("identifier").At(0), mother.Get("birthDate"))
	for _, name := range mother.Get("name").List() { // they are compared with the owner of her NHS number
		b.usage.Use(name.Get("use"), name.Get("family"), name.Get("given"))
	}
	relation := b.entries[entryRelation].resource
	if id := relation.Get("identifier").At(0); id.Get("value").Str() == b.motherNumber().Str() {
		b.usage.Use(id)
	}
	if coding := relation.Get("relationship").At(0).Get("coding").At(0); coding.Get("code").Str() == "GESTM" {
		b.usage.Use(coding)
	}
}

// short returns the text of a string or number, truncated to 200 bytes.
func short(v *fhir.Value) string {
	const longest = 200
	if v == nil || v.Kind != fhir.KindString && v.Kind != fhir.KindNumber {
		return ""
	}
	text := v.Text
	for len(text) > longest {
		_, size := utf8.DecodeLastRuneInString(text)
		text = text[:len(text)-size]
	}
	return text
}
