package patientrecord

import (
	"cmp"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/fhir/clinical"
)

const (
	absentSystem = clinical.AbsentSystem
	hl7Systems   = "http://terminology.hl7.org/CodeSystem/"
	// supplyType gives no entries of its own, but decides which prescribed items are listed, and adds their notes.
	supplyType = "MedicationDispense"
)

// section describes a section of the summary.
type section struct {
	// code is from LOINC.
	title, code string
	sources     []source
	// absent adds the entry for "no information", and returns its reference. It is nil for an optional section.
	absent func(d *document) *fhir.Value
}

// source is a type of resource from which a section is built.
type source struct {
	// name is how the narrative refers to the source.
	resourceType, name string
	items              func(d *document, resource *fhir.Value) []item
}

// item is a line in a section's narrative, and the entry that it describes. reference is nil if it has no entry, and
// date may be empty.
type item struct {
	reference  *fhir.Value
	date, text string
}

var sections = []section{
	{
		title: "Medication summary", code: "10160-0",
		sources: []source{{"MedicationRequest", "Prescriptions", prescribedItems}, gpSource(gpMedicineItems)},
		absent: func(d *document) *fhir.Value {
			return d.addMedicine(concept(absentSystem, "no-medication-info", "No information about medications"), nil, nil)
		},
	}, {
		title: "Allergies and intolerances", code: "48765-2", sources: []source{gpSource(gpAllergyItems)},
		absent: func(d *document) *fhir.Value {
			return d.addAllergy(concept(absentSystem, "no-allergy-info", "No information about allergies"))
		},
	}, {
		title: "Problems", code: "11450-4", sources: []source{gpSource(gpProblemItems)},
		absent: func(d *document) *fhir.Value {
			return d.addCondition(concept(absentSystem, "no-problem-info", "No information about problems"))
		},
	},
	{title: "Immunisations", code: "11369-6", sources: []source{{"Immunization", "Vaccinations", vaccinationItems}}},
	{title: "Medical devices", code: "46264-8", sources: []source{{"DeviceUseStatement", "Implants", deviceItems}}},
}

// addMedicine adds a MedicationStatement. ordered and dosage may be nil.
func (d *document) addMedicine(medicine, ordered, dosage *fhir.Value, notes ...*fhir.Value) *fhir.Value {
	statement := fhir.Object("status", "unknown", "medicationCodeableConcept", medicine, "subject", d.patient,
		"effectiveDateTime", ordered, "dosage", dosage)
	if len(notes) > 0 {
		statement.Set("note", fhir.NewArray(notes...))
	}
	if ordered == nil {
		statement.Set("_effectiveDateTime", unknown())
	}
	return d.add("MedicationStatement", statement)
}

// prescribedItems lists a current item as it was ordered. Its notes describe the last supply if that had another
// product, and any warning.
func prescribedItems(d *document, request *fhir.Value) []item {
	m := clinical.ReadMedicine(request, d.supplies, d.asOf)
	if !m.Current {
		return nil
	}
	text, remarks := m.Text(), m.Warnings
	if last := m.LastSupply(); last.Recent && last.Substituted {
		remarks = slices.Insert(remarks, 0, "Last supplied as "+last.Text())
	}
	var notes []*fhir.Value
	for _, remark := range remarks {
		notes = append(notes, fhir.Object("text", remark))
		text += ". " + remark
	}
	medicine, date := cmp.Or(request.Get("medicationCodeableConcept"), unknown()), request.Get("authoredOn")
	return []item{{d.addMedicine(medicine, date, request.Get("dosageInstruction"), notes...), date.Str(), text}}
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
	text := clinical.Describe(dose.Get("extension").At(0).Get("valueCodeableConcept"), dose.Get("vaccineCode"))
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
	text := cmp.Or(device.Get("deviceName").At(0).Get("name").Str(), clinical.Describe(device.Get("type")))
	return []item{{d.add("DeviceUseStatement", use), use.Get("timingPeriod").Get("start").Str(), text}}
}
