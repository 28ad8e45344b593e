package immunisations

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

const (
	snomed       = "http://snomed.info/sct"
	odsSystem    = "https://fhir.nhs.uk/Id/ods-organization-code"
	procedureURL = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-VaccinationProcedure"
	patientPath  = "contained[?(@.resourceType=='Patient')]"
	numberPath   = patientPath + ".identifier[?(@.system=='" + people.NumberSystem + "')].value"

	// identifierKind is the kind of the aliases of suppliers' identifiers.
	identifierKind = "immunization-identifier"

	// maxBytes is the maximum size of a record.
	maxBytes = 64 << 10
)

// identifier is a supplier's own id of a vaccination.
type identifier struct{ system, value string }

func identifierOf(resource *fhir.Value) identifier {
	first := resource.Get("identifier").At(0)
	return identifier{first.Get("system").Str(), first.Get("value").Str()}
}

// name returns the identifier's alias name. It uses a hash, because an identifier can have any length.
func (i identifier) name() alias.Name {
	sum := sha256.Sum256(append(record.AppendBytes(nil, i.system), i.value...))
	return alias.Name{Kind: identifierKind, ID: hex.EncodeToString(sum[:])}
}

// draft is a validated Immunization. It must not be modified.
type draft struct {
	resource *fhir.Value
	// person is empty if the record has no NHS number.
	person  fhir.Number
	vaccine string
}

// parse reads a body as JSON.
func parse(body []byte) (*fhir.Value, error) {
	if len(body) > maxBytes {
		return nil, newIssue(413, "too-long", fmt.Sprintf("The Immunization has %d bytes, and may have %d", len(body), maxBytes))
	}
	resource, err := fhir.ParseJSON(body)
	switch {
	case err != nil:
		return nil, invalid("Request's body contains malformed JSON: " + fhir.Truncate(err.Error()))
	case resource.Kind != fhir.KindObject:
		return nil, invalid("Request's body contains malformed JSON: it is not an object")
	}
	return resource, nil
}

// validation checks a resource in stages. The first stage that fails reports all its faults.
type validation struct {
	element
	patient, practitioner element
	now                   time.Time
}

func validate(resource *fhir.Value, types vaccineTypes, now time.Time) (draft, error) {
	var faults []string
	v := validation{element: element{value: resource, faults: &faults}, now: now}
	v.patient, v.practitioner = v.get("contained").where("resourceType", "Patient"), v.get("contained").where("resourceType", "Practitioner")

	v.checkContained()
	if faults != nil {
		return draft{}, invariant(faults...)
	}

	for _, name := range [...]string{"identifier", "extension"} {
		v.require(name)
		if faults != nil {
			return draft{}, invariant(faults...)
		}
	}
	v.checkReferences()
	v.checkPatient()
	v.checkEvent()
	diseases := v.checkProtocol()
	v.checkVaccine()
	if faults != nil {
		return draft{}, invariant(faults...)
	}

	sent := fhir.NewArray()
	for _, code := range diseases {
		sent.Items = append(sent.Items, fhir.NewString(code))
	}
	vaccine := types.against(diseases)
	if vaccine == "" {
		return draft{}, invariant("protocolApplied[0].targetDisease[*].coding[?(@.system=='" + snomed + "')].code - " +
			fhir.PythonRepr(sent) + " is not a valid combination of disease codes for this service")
	}

	number := v.patient.get("identifier").where("system", people.NumberSystem)
	if v.patient.value.Get("identifier").At(0).Get("value") != nil { // a value under another system must not be ignored
		number.require("value")
	}
	v.nameOf(v.patient).require("given", "family")
	v.patient.require("birthDate", "gender")
	v.patient.get("address").at(0).require("postalCode")
	v.require("occurrenceDateTime", "status", "recorded", "primarySource", "vaccineCode")
	v.get("performer").where("actor.type", "Organization").get("actor", "identifier").require("value", "system")
	v.get("identifier").at(0).require("value", "system")
	v.get("location", "identifier").require("value", "system")
	v.get("extension").where("url", procedureURL).get("valueCodeableConcept", "coding").where("system", snomed).require("code")
	if protocol := v.get("protocolApplied").at(0); protocol.value.Get("doseNumberString") == nil {
		protocol.require("doseNumberPositiveInt")
	}
	if faults != nil {
		return draft{}, invariant(faults...)
	}
	if err := checkContent(resource); err != nil {
		return draft{}, err
	}
	return draft{resource, fhir.Number(number.value.Get("value").Str()), vaccine}, nil
}

// checkContained is the first stage, because the others rely on there being exactly one Patient.
func (v validation) checkContained() {
	v.require("contained")
	count := map[string]int{}
	contained := v.get("contained").items()
	for _, resource := range contained {
		count[resource.value.Get("resourceType").Str()]++
	}
	if *v.faults != nil {
		return
	}
	if count["Patient"]+count["Practitioner"] < len(contained) {
		v.report("contained must contain only Patient and Practitioner resources")
	}
	if count["Patient"] != 1 {
		v.report("contained must contain exactly one Patient resource")
	}
	if count["Practitioner"] > 1 {
		v.report("contained must contain a maximum of one Practitioner resource")
	}
	switch patient, practitioner := v.patient.value.Get("id").Str(), v.practitioner.value.Get("id").Str(); {
	case *v.faults != nil:
	case patient == "":
		v.report("The contained Patient resource must have an 'id' field")
	case v.practitioner.value != nil && practitioner == "":
		v.report("The contained Practitioner resource must have an 'id' field")
	case patient == practitioner:
		v.report("ids must not be duplicated amongst contained resources")
	}
}

// checkReferences checks for unsupported fields, and checks the references to contained resources.
func (v validation) checkReferences() {
	if v.value.Get("resourceType").Str() != "Immunization" {
		v.report("This service only accepts FHIR Immunization Resources (i.e. resourceType must equal 'Immunization')")
	}
	v.allowOnly("Immunization", "resourceType id meta contained extension identifier status vaccineCode patient occurrenceDateTime recorded "+
		"primarySource manufacturer location lotNumber expirationDate site route doseQuantity performer reasonCode protocolApplied")
	v.patient.allowOnly("Patient", "resourceType id identifier name gender birthDate address")
	v.practitioner.allowOnly("Practitioner", "resourceType id name")

	switch reference := v.value.Get("patient").Get("reference").Str(); {
	case !strings.HasPrefix(reference, "#"):
		v.report("patient.reference must be a single reference to a contained Patient resource")
	case reference[1:] != v.patient.value.Get("id").Str():
		v.report("The reference '" + fhir.Truncate(reference) + "' does not match the id of the contained Patient resource")
	}

	id := v.practitioner.value.Get("id").Str()
	internal, toPractitioner := 0, 0
	for _, performer := range v.value.Get("performer").List() {
		if reference, is := strings.CutPrefix(performer.Get("actor").Get("reference").Str(), "#"); is {
			internal++
			if reference == id {
				toPractitioner++
			}
		}
	}
	switch {
	case id == "" && internal > 0:
		v.report("performer must not contain internal references when there is no contained Practitioner resource")
	case id == "":
	case internal > toPractitioner:
		v.report("performer must not contain any internal references other than to the contained Practitioner resource")
	case toPractitioner == 0:
		v.report("contained Practitioner resource id '" + fhir.Truncate(id) + "' must be referenced from performer")
	case toPractitioner > 1:
		v.report("contained Practitioner resource id '" + fhir.Truncate(id) + "' must only be referenced once from performer")
	}
}

func (v validation) nameOf(person element) element {
	return checkedName(person, v.value.Get("occurrenceDateTime").Str())
}

func (v validation) checkPatient() {
	v.patient.get("identifier").only().is(fhir.KindObject, "an object")
	if number := v.patient.get("identifier").where("system", people.NumberSystem).get("value"); number.is(fhir.KindString, "a string") {
		if utf8.RuneCountInString(number.value.Text) != 10 {
			number.fault("must be 10 characters")
		} else if _, ok := fhir.ParseNumber(number.value.Text); !ok {
			number.fault("is not a valid NHS number")
		}
	}
	name := v.nameOf(v.patient)
	given := name.get("given").items()
	if len(given) > 5 {
		name.get("given").fault("must be an array of maximum length 5")
	}
	for _, one := range given {
		one.atMost(180)
	}
	name.get("family").atMost(35)
	if born := v.patient.get("birthDate"); born.day().IsFuture(v.now) {
		born.fault("must not be in the future")
	}
	v.patient.get("gender").oneOf("male", "female", "other", "unknown")
	for _, address := range v.patient.get("address").items() {
		address.texts("postalCode")
	}
}

// checkEvent checks when the vaccine was given, and by which organisation and practitioner.
func (v validation) checkEvent() {
	v.get("occurrenceDateTime").past(v.now, "+00:00", "+01:00")
	organisations := 0
	for _, performer := range v.get("performer").items() {
		if performer.get("actor", "type").value.Str() == "Organization" {
			organisations++
		}
	}
	if organisations != 1 {
		v.report("There must be exactly one performer.actor[?@.type=='Organization'] with type 'Organization'")
	}
	v.get("performer").where("actor.type", "Organization").get("actor", "identifier").texts("value", "system")
	v.get("identifier").only().texts("value", "system")
	v.get("status").oneOf("completed")
	name := v.nameOf(v.practitioner)
	for _, given := range name.get("given").items() {
		given.text()
	}
	name.texts("family")
	v.get("recorded").past(v.now)
	v.get("primarySource").is(fhir.KindBool, "a boolean")
}

// checkProtocol returns the SNOMED codes of the diseases, as they were sent.
func (v validation) checkProtocol() (diseases []string) {
	protocol := v.get("protocolApplied").only()
	if dose := protocol.get("doseNumberPositiveInt"); dose.is(fhir.KindNumber, "a positive integer") {
		switch n, _ := strconv.Atoi(dose.value.Text); { // 0 for a fraction, the largest int for a longer number
		case n < 1:
			dose.fault("must be a positive integer")
		case n > 9:
			dose.fault("must be an integer in the range 1 to 9")
		case protocol.value.Get("doseNumberString") != nil:
			dose.fault("must not stand beside doseNumberString")
		}
	}
	protocol.texts("doseNumberString")
	protocol.require("targetDisease")
	for _, disease := range protocol.get("targetDisease").items() {
		codings, inSNOMED := disease.get("coding"), 0
		for _, coding := range codings.value.List() {
			if coding.Get("system").Str() == snomed {
				inSNOMED++
			}
		}
		if codings.value == nil {
			v.report("Every element of protocolApplied[0].targetDisease must have 'coding' property")
		} else if inSNOMED != 1 {
			codings.fault("must contain exactly one element with a system of " + snomed)
		}
		diseases = append(diseases, disease.concept().value.Str())
	}
	return diseases
}

// checkVaccine checks the product, dose, site, route, reason, location and procedure.
func (v validation) checkVaccine() {
	v.get("manufacturer").texts("display")
	v.texts("lotNumber")
	v.get("expirationDate").day()
	for _, name := range [...]string{"site", "route"} {
		codings, seen := v.get(name, "coding"), map[string]int{}
		for _, coding := range codings.value.List() {
			system := coding.Get("system").Str()
			if system == snomed { // the national service validates only the first of these, as concept does
				continue
			}
			if seen[system]++; seen[system] == 2 && len(*v.faults) < maxFaults {
				codings.where("system", fhir.Truncate(system)).fault("must be unique")
			}
		}
		v.get(name).concept()
	}
	dose := v.get("doseQuantity")
	dose.get("value").is(fhir.KindNumber, "a number")
	dose.texts("code", "system", "unit")
	if dose.value.Get("code") != nil && dose.value.Get("system") == nil {
		v.report("If doseQuantity.code is present, doseQuantity.system must also be present")
	}
	for _, reason := range v.get("reasonCode").items() {
		for _, coding := range reason.get("coding").items() {
			coding.texts("code")
		}
	}
	v.get("location", "identifier").texts("value", "system")
	v.get("extension").only().get("url").oneOf(procedureURL)
	v.get("extension").where("url", procedureURL).get("valueCodeableConcept").concept().snomed()
	v.get("vaccineCode").concept().snomed()
	v.get("meta").is(fhir.KindObject, "an object")
}
