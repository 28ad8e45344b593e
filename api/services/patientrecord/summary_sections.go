package patientrecord

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
)

const (
	absentSystem = "http://hl7.org/fhir/uv/ips/CodeSystem/absent-unknown-uv-ips"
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

// medicineMonths is how long an order or a supply keeps a medicine in the summary.
const medicineMonths = 12

// isRecent reports whether a dateTime is in the last medicineMonths. One that cannot be read counts as recent.
func (d *document) isRecent(dateTime string) bool {
	return !calendar.HasEnded(dateTime, calendar.AddMonths(d.asOf, -medicineMonths))
}

// recentlySupplied returns the value of document.supplied.
func (d *document) recentlySupplied() map[string][]*fhir.Value {
	supplied, latest := map[string][]*fhir.Value{}, map[string]time.Time{}
	for _, dispense := range d.sources[supplyType] {
		when := dispense.Get("whenHandedOver").Str()
		request := dispense.Get("authorizingPrescription").At(0).Get("reference").Str()
		at, _ := calendar.Parse(when)
		switch {
		case !d.isRecent(when):
		case at.Start.After(latest[request]):
			supplied[request], latest[request] = []*fhir.Value{dispense}, at.Start
		case at.Start.Equal(latest[request]):
			supplied[request] = append(supplied[request], dispense)
		}
	}
	return supplied
}

// isInUse reports whether the summary lists an item. supplied says that it was handed over recently.
func (d *document) isInUse(request *fhir.Value, supplied bool) bool {
	switch request.Get("status").Str() {
	case "cancelled":
		return supplied && people.IsDeduction(firstCode(request.Get("statusReason")))
	case "stopped": // expired or not dispensed
		return supplied
	}
	return supplied || d.isRecent(request.Get("authoredOn").Str())
}

// prescribedItems lists an item that is in use, as it was ordered. If its last supply had another product, it also
// describes that supply.
func prescribedItems(d *document, request *fhir.Value) []item {
	supply := d.supplied["MedicationRequest/"+request.Get("id").Str()]
	if !d.isInUse(request, len(supply) > 0) {
		return nil
	}
	medicine, dosage := cmp.Or(request.Get("medicationCodeableConcept"), unknown()), request.Get("dosageInstruction")
	text := describeMedicine(request)
	differs := func(dispense *fhir.Value) bool {
		return firstCode(dispense.Get("medicationCodeableConcept")) != firstCode(medicine)
	}
	var notes []*fhir.Value
	if slices.ContainsFunc(supply, differs) {
		var products []string
		for _, dispense := range supply {
			products = append(products, describeMedicine(dispense))
		}
		note := "Last supplied as " + strings.Join(products, ", and ")
		notes = append(notes, fhir.Object("text", note))
		text += ". " + note
	}
	date := request.Get("authoredOn")
	return []item{{d.addMedicine(medicine, date, dosage, notes...), date.Str(), text}}
}

// describeMedicine returns the product and the directions of an order or a supply, and the quantity of a supply.
func describeMedicine(resource *fhir.Value) string {
	name := describe(resource.Get("medicationCodeableConcept"))
	if quantity := resource.Get("quantity"); quantity.Get("value") != nil {
		name += " (quantity " + strings.TrimSpace(quantity.Get("value").Text+" "+quantity.Get("unit").Str()) + ")"
	}
	parts := []string{name}
	for _, step := range resource.Get("dosageInstruction").List() {
		parts = append(parts, step.Get("text").Str())
		for _, instruction := range step.Get("additionalInstruction").List() {
			parts = append(parts, nameOf(instruction))
		}
		parts = append(parts, step.Get("patientInstruction").Str())
	}
	return joinParts(parts)
}

func firstCode(concept *fhir.Value) string { return concept.Get("coding").At(0).Get("code").Str() }

// joinParts joins the parts of a narrative's line, except empty ones.
func joinParts(parts []string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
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
		name, code = cmp.Or(name, nameOf(c)), cmp.Or(code, firstCode(c))
	}
	return cmp.Or(name, code, "Not named")
}

// nameOf returns the text of a CodeableConcept, or else its first display name, or "".
func nameOf(concept *fhir.Value) string {
	name := concept.Get("text").Str()
	for _, coding := range concept.Get("coding").List() {
		name = cmp.Or(name, coding.Get("display").Str())
	}
	return name
}
