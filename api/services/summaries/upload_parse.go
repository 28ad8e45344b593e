package summaries

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// MaxBundleBytes limits an upload so that it fits in one mutation. The national examples have about 56 KB.
const MaxBundleBytes = record.MaxMutationBytes * 3 / 4

// Upload is a validated POST /Bundle.
type Upload struct {
	number fhir.Number
	lineage
	// patient is the id of its Patient.
	patient string
	// body is the Bundle as GET returns it.
	body []byte
	// uploader is the result of sender.Of for the caller. It is empty for a load.
	uploader string
}

// Subject returns the patient.
func (u Upload) Subject() record.Subject { return record.Subject(u.number) }

// ParseUpload parses and validates an uploaded Bundle. It removes nothing and keeps the precision of dates; arrange
// lists what it changes.
func ParseUpload(body []byte) (Upload, error) {
	if len(body) > MaxBundleBytes {
		return Upload{}, tooLarge(MaxBundleBytes)
	}
	bundle, err := parse(body)
	if err != nil {
		return Upload{}, err
	}
	composition, patient, number, err := checkDocument(bundle)
	if err := checkContent(bundle, err); err != nil {
		return Upload{}, err
	}
	u := Upload{number: number, patient: bundle.Get("entry").At(patient).Get("resource").Get("id").Str()}
	arrange(bundle, composition, patient)
	u.body = bundle.JSON()
	u.lineage = lineageOf(u.body)
	return u, nil
}

// checkDocument returns the indexes of a summary's Composition and Patient, and the NHS number. It reports the first
// error in the order of the national service: the Bundle, the Composition, the Patient, and the number last.
func checkDocument(bundle *fhir.Value) (composition, patient int, number fhir.Number, err error) {
	err = cmp.Or(
		requireEqual(bundle.Get("resourceType"), "Bundle", "resourceType"),
		requireEqual(bundle.Get("type"), "document", "Bundle.type"),
		requireValid(bundle.Get("identifier").Get("value"), fhir.IsUUID, "Bundle.identifier.value"),
		requireValid(bundle.Get("timestamp"), isDateTime, "Bundle.timestamp"),
	)
	if err == nil {
		composition, err = only(bundle, "Composition")
	}
	if err == nil {
		err = checkComposition(bundle.Get("entry").At(composition).Get("resource"))
	}
	if err == nil {
		patient, err = only(bundle, "Patient")
	}
	if err == nil {
		number, err = checkPatient(bundle, composition, patient)
	}
	// FHIR allows an entry without a resource, but readers of a summary do not expect one.
	for _, entry := range bundle.Get("entry").List() {
		if err == nil {
			err = requireValid(entry.Get("resource").Get("resourceType"), anyText, "Bundle.entry.resource")
		}
	}
	return composition, patient, number, err
}

// parse reads a body's JSON.
func parse(body []byte) (*fhir.Value, error) {
	v, err := fhir.ParseJSON(body)
	var syntax *fhir.SyntaxError
	if errors.As(err, &syntax) {
		return nil, malformed(syntax)
	}
	return v, err
}

// requireEqual requires a field to have the given value.
func requireEqual(v *fhir.Value, want, field string) error {
	return requireValid(v, func(text string) bool { return text == want }, field)
}

// requireValid requires a field to be present and to satisfy rule.
func requireValid(v *fhir.Value, rule func(string) bool, field string) error {
	switch text := v.Str(); {
	case text == "" && (v == nil || v.Kind == fhir.KindString || v.Kind == fhir.KindNull):
		return missingValue(field)
	case !rule(text):
		return InvalidValue(quoted(v), field)
	}
	return nil
}

// quoted formats a value for an error message.
func quoted(v *fhir.Value) string {
	if v == nil {
		return ""
	}
	if v.Kind == fhir.KindArray || v.Kind == fhir.KindObject {
		return string(v.JSON())
	}
	return v.Text
}

func anyText(s string) bool { return strings.TrimSpace(s) != "" }

// isID reports whether s is a valid FHIR id.
func isID(s string) bool {
	for i := range len(s) {
		c := s[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '-' && c != '.' {
			return false
		}
	}
	return s != "" && len(s) <= 64
}

// only returns the index of the one entry whose resource is of a type.
func only(bundle *fhir.Value, kind string) (int, error) {
	found := -1
	for i, entry := range bundle.Get("entry").List() {
		if entry.Get("resource").Get("resourceType").Str() != kind {
			continue
		}
		if found >= 0 {
			return 0, badValue("Expecting exactly one " + kind + " in payload")
		}
		found = i
	}
	if found < 0 {
		return 0, badValue(kind + " missing from payload")
	}
	return found, nil
}

func checkComposition(c *fhir.Value) error {
	id := c.Get("identifier")
	err := cmp.Or(
		requireEqual(c.Get("status"), "final", "Composition.status"),
		isCoded(c.Get("type"), summaryCode, summaryDisplay, "Composition.type"),
		isCoded(c.Get("category").At(0), categoryCode, categoryDisplay, "Composition.category"),
		requireEqual(id.Get("system"), identifierSystem, "Composition.identifier.system"),
		requireValid(id.Get("value"), fhir.IsUUID, "Composition.identifier.value"),
		requireValid(c.Get("date"), isDateTime, "Composition.date"),
		requireValid(c.Get("meta").Get("lastUpdated"), isDateTime, "Composition.meta.lastUpdated"),
		requireValid(c.Get("author").At(0).Get("reference"), anyText, "Composition.author"),
		requireValid(c.Get("subject").Get("reference"), anyText, "Composition.subject"),
	)
	if err != nil {
		return err
	}
	notObject := func(section *fhir.Value) bool { return section.Kind != fhir.KindObject }
	if sections := c.Get("section").List(); len(sections) == 0 || slices.ContainsFunc(sections, notObject) {
		return missingValue("Composition.section")
	}
	// The replaced summary need not be stored here, because it may predate the service.
	relatesTo := c.Get("relatesTo")
	if relatesTo == nil {
		return nil
	}
	replaced := relatesTo.At(0)
	return cmp.Or(
		requireEqual(replaced.Get("code"), "replaces", "Composition.relatesTo.code"),
		requireValid(replaced.Get("targetIdentifier").Get("value"), fhir.IsUUID, "Composition.relatesTo.targetIdentifier.value"),
	)
}

// isCoded requires the first coding of a CodeableConcept to be the given SNOMED CT concept.
func isCoded(concept *fhir.Value, code, display, field string) error {
	coding := concept.Get("coding").At(0)
	return cmp.Or(
		requireEqual(coding.Get("system"), snomed, field+".coding.system"),
		requireEqual(coding.Get("code"), code, field+".coding.code"),
		requireEqual(coding.Get("display"), display, field+".coding.display"),
	)
}

// checkPatient checks that the Patient is the Composition's subject, and returns the NHS number.
func checkPatient(bundle *fhir.Value, composition, patient int) (fhir.Number, error) {
	entries := bundle.Get("entry")
	entry := entries.At(patient)
	resource := entry.Get("resource")
	if err := requireValid(resource.Get("id"), isID, "Patient.id"); err != nil {
		return "", err
	}
	subject := entries.At(composition).Get("resource").Get("subject").Get("reference").Str()
	if subject != "Patient/"+resource.Get("id").Str() && subject != entry.Get("fullUrl").Str() {
		return "", InvalidValue(subject, "Composition.subject")
	}
	var number *fhir.Value
	for _, identifier := range resource.Get("identifier").List() {
		if identifier.Get("system").Str() != numberSystem {
			continue
		}
		if number != nil {
			return "", badValue("Expecting exactly one Patient.identifier with system '" + numberSystem + "'")
		}
		number = identifier
	}
	if number == nil {
		return "", badValue("Missing Patient.identifier with system '" + numberSystem + "'")
	}
	n, ok := fhir.ParseNumber(number.Get("value").Str())
	if !ok {
		return "", uploadNumberUnknown()
	}
	return n, nil
}

// arrange converts an uploaded document to the response for GET, so that reads need no parsing. It makes the Bundle a
// searchset with a total, puts the Composition first and the Patient last, and converts the Bundle's and the
// Composition's identifiers to upper case.
func arrange(bundle *fhir.Value, composition, patient int) {
	entry := bundle.Get("entry")
	items := make([]*fhir.Value, 0, len(entry.Items))
	items = append(items, entry.Items[composition])
	for i, item := range entry.Items {
		if i != composition && i != patient {
			items = append(items, item)
		}
	}
	entry.Items = append(items, entry.Items[patient])
	for _, of := range [...]*fhir.Value{bundle, items[0].Get("resource")} {
		value := of.Get("identifier").Get("value")
		value.Text = strings.ToUpper(value.Text)
	}
	bundle.Get("type").Text = "searchset"
	bundle.Delete("entry")
	bundle.Set("total", &fhir.Value{Kind: fhir.KindNumber, Text: strconv.Itoa(len(entry.Items))})
	bundle.Set("entry", entry)
}
