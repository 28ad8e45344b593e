package patientrecord

import (
	"cmp"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

const (
	absentSystem = "http://hl7.org/fhir/uv/ips/CodeSystem/absent-unknown-uv-ips"
	hl7Systems   = "http://terminology.hl7.org/CodeSystem/"
	// quoted attributes a text to its author. The summary itself makes no claim about allergies or problems.
	quoted = "From the GP summary: "
)

// section describes a section of the summary.
type section struct {
	// code is from LOINC.
	title, code string
	// source is the type of the resources from which items builds the entries.
	source string
	items  func(d *document, source *fhir.Value) []item
	// absent adds the entry for "no information", and returns its reference. It is nil for an optional section.
	absent func(d *document) *fhir.Value
}

// item is an entry of a section, with its line in the narrative. date may be empty.
type item struct {
	reference  *fhir.Value
	date, text string
}

var sections = []section{
	{"Medication summary", "10160-0", "MedicationRequest", medicationItems, func(d *document) *fhir.Value {
		return d.add("MedicationStatement", fhir.Object("status", "unknown",
			"medicationCodeableConcept", concept(absentSystem, "no-medication-info", "No information about medications"),
			"subject", d.patient, "_effectiveDateTime", unknown()))
	}},
	{"Allergies and intolerances", "48765-2", "Bundle", allergyItems, func(d *document) *fhir.Value {
		return d.addAllergy(concept(absentSystem, "no-allergy-info", "No information about allergies"))
	}},
	{"Problems", "11450-4", "Bundle", problemItems, func(d *document) *fhir.Value {
		return d.addCondition(concept(absentSystem, "no-problem-info", "No information about problems"))
	}},
	{"Immunisations", "11369-6", "Immunization", vaccinationItems, nil},
	{"Medical devices", "46264-8", "DeviceUseStatement", deviceItems, nil},
}

// medicationItems lists an item that was ordered in the last 12 months, unless it was cancelled or stopped. The status
// "stopped" means expired or not dispensed.
func medicationItems(d *document, request *fhir.Value) []item {
	ordered, dated := fhir.ParseDateTime(request.Get("authoredOn").Str())
	status := request.Get("status").Str()
	if dated && ordered.Time.Before(d.asOf.AddDate(-1, 0, 0)) || status == "cancelled" || status == "stopped" {
		return nil
	}
	medicine, dosage := cmp.Or(request.Get("medicationCodeableConcept"), unknown()), request.Get("dosageInstruction")
	statement := fhir.Object("status", "unknown", "medicationCodeableConcept", medicine, "subject", d.patient,
		"effectiveDateTime", request.Get("authoredOn"), "dosage", dosage)
	if !dated {
		statement.Set("_effectiveDateTime", unknown())
	}
	text := describe(medicine)
	for _, step := range dosage.List() {
		if directions := step.Get("text").Str(); directions != "" {
			text += "; " + directions
		}
	}
	return []item{{d.add("MedicationStatement", statement), request.Get("authoredOn").Str(), text}}
}

func allergyItems(d *document, summary *fhir.Value) []item {
	text := sectionText(summary, "AllergiesHeader", "allerg")
	if text == "" {
		return nil
	}
	return []item{{reference: d.addAllergy(fhir.Object("text", text)), text: quoted + text}}
}

func problemItems(d *document, summary *fhir.Value) (items []item) {
	for _, header := range [][2]string{{"ProblemsHeader", "problem"}, {"DiagnosesHeader", "diagnoses"}} {
		if text := sectionText(summary, header[0], header[1]); text != "" {
			items = append(items, item{reference: d.addCondition(fhir.Object("text", text)), text: quoted + text})
		}
	}
	return items
}

func (d *document) addAllergy(code *fhir.Value) *fhir.Value {
	status := concept(hl7Systems+"allergyintolerance-clinical", "active", "")
	return d.add("AllergyIntolerance", fhir.Object("clinicalStatus", status, "code", code, "patient", d.patient))
}

func (d *document) addCondition(code *fhir.Value) *fhir.Value {
	status := concept(hl7Systems+"condition-clinical", "active", "")
	return d.add("Condition", fhir.Object("clinicalStatus", status, "code", code, "subject", d.patient))
}

func vaccinationItems(d *document, source *fhir.Value) []item {
	dose := pick(source, "extension", "status", "vaccineCode", "occurrenceDateTime", "primarySource", "manufacturer",
		"lotNumber", "site", "route", "doseQuantity", "protocolApplied")
	dose.Set("patient", d.patient)
	// The product is often unknown, whereas the first extension names the procedure.
	text := describe(dose.Get("extension").At(0).Get("valueCodeableConcept"), dose.Get("vaccineCode"))
	if status := dose.Get("status").Str(); status != "completed" {
		text += " (" + status + ")"
	}
	return []item{{d.add("Immunization", dose), dose.Get("occurrenceDateTime").Str(), text}}
}

// deviceItems lists an implant that is still in place. Its contained Device becomes an entry of the document.
func deviceItems(d *document, source *fhir.Value) []item {
	if source.Get("status").Str() != "active" {
		return nil
	}
	contained := source.Get("contained")
	at := slices.IndexFunc(contained.List(), func(v *fhir.Value) bool {
		return "#"+v.Get("id").Str() == source.Get("device").Get("reference").Str()
	})
	device := pick(contained.At(at), "udiCarrier", "manufacturer", "lotNumber", "serialNumber", "deviceName",
		"modelNumber", "type", "safety")
	device.Set("patient", d.patient)
	use := pick(source, "status", "timingPeriod", "timingDateTime", "bodySite")
	if use.Get("timingPeriod") == nil && use.Get("timingDateTime") == nil {
		use.Set("_timingDateTime", unknown())
	}
	use.Set("subject", d.patient)
	use.Set("device", d.add("Device", device))
	text := cmp.Or(device.Get("deviceName").At(0).Get("name").Str(), describe(device.Get("type")))
	return []item{{d.add("DeviceUseStatement", use), use.Get("timingPeriod").Get("start").Str(), text}}
}

// describe returns the first text or display name in the concepts, or else the first code.
func describe(concepts ...*fhir.Value) string {
	var name, code string
	for _, c := range concepts {
		coding := c.Get("coding").At(0)
		name, code = cmp.Or(name, c.Get("text").Str(), coding.Get("display").Str()), cmp.Or(code, coding.Get("code").Str())
	}
	return cmp.Or(name, code, "Not named")
}

// sectionText returns the plain text of a GP summary's sections with the given code, including their subsections.
// The code is optional in a GP summary, so a section without one matches if its title contains the word.
func sectionText(summary *fhir.Value, code, word string) string {
	hasCode := func(coding *fhir.Value) bool { return coding.Get("code").Str() == code }
	var lines []string
	var walk func(parent *fhir.Value, inside bool)
	walk = func(parent *fhir.Value, inside bool) {
		for _, s := range parent.Get("section").List() {
			codings := s.Get("code").Get("coding").List()
			matches := inside || slices.ContainsFunc(codings, hasCode) ||
				len(codings) == 0 && strings.Contains(strings.ToLower(s.Get("title").Str()), word)
			if matches {
				lines = append(lines, plainLines(s.Get("text").Get("div").Str())...)
			}
			walk(s, matches)
		}
	}
	for _, entry := range summary.Get("entry").List() {
		walk(entry.Get("resource"), false)
	}
	return strings.Join(lines, "\n")
}
