package message

import (
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/services/prescriptions"
)

// contentRules apply to every body that the service accepts. Live pharmacy systems send "active":"true" and
// "numberOfRepeatsAllowed":"6".
var contentRules = validate.Rules{
	Release:       schema.R4,
	QuotedScalars: true,
	Resolve:       []validate.Field{{Path: "PractitionerRole.practitioner"}, {Path: "PractitionerRole.organization"}},
}

// The fields that prescriptions require beyond FHIR, because a pharmacy cannot dispense or be paid without them. A path
// is satisfied if any item of each list on the way has the rest of it. The parsers require further fields, such as the
// identifiers, because they read them.
var (
	requiredOfItem = []string{
		"category.coding.code", "substitution", "dosageInstruction",
		"dispenseRequest.quantity.value", "dispenseRequest.quantity.unit", "dispenseRequest.quantity.code",
	}
	requiredOfPatient      = []string{"name.family", "gender", "birthDate", "address"}
	requiredOfPrescriber   = []string{"identifier.value", "name.family"}
	requiredOfOrganisation = []string{"identifier.value", "name", "address", "telecom"}
	requiredOfClaim        = []string{"payee"}
)

const extEndorsement = structures + "Extension-DM-PrescriptionEndorsement"

// prescriberEndorsements are the codes of extEndorsement.
var prescriberEndorsements = []string{"ACBS", "AF", "CC", "FS", "SLS"}

// checkContent returns the error for a body whose parser returned own, which takes precedence. If the body is valid
// FHIR, require adds the rules of its kind of message. require may be nil.
func checkContent(b *Bundle, own error, require func(*contentCheck)) error {
	c := contentCheck{Bundle: b, faults: contentRules.Check(b.root)}
	if c.faults == nil && own == nil && require != nil {
		require(&c)
	}
	if issue, ok := own.(*fhir.Issue); ok && issue.Expression != nil && c.faults != nil {
		// The parser has named the field that it could not use, but the cause may be in another one.
		merged := *issue
		merged.Expression = slices.Compact(slices.Concat(issue.Expression, c.faults.Paths()))
		merged.Expression = merged.Expression[:min(len(merged.Expression), validate.MaxFaults)]
		return c.faults.Attach(&merged)
	}
	return c.faults.Reject(own, invalidContent)
}

// invalidContent returns the error that lists the faults of a body. The first fault decides its code.
func invalidContent(faults validate.Faults) *fhir.Issue {
	code := "INVALID_VALUE"
	if faults[0].Missing {
		code = "MISSING_FIELD"
	}
	issue := coded("value", spineSystem, code, faults.Error())
	issue.Diagnostics, issue.Expression = issue.Coding.Display, faults.Paths()
	return issue
}

// contentCheck collects the faults of a message.
type contentCheck struct {
	*Bundle
	faults validate.Faults
}

// add records a fault at a path of a resource, once. It ignores an absent resource, which is a fault of its own.
func (c *contentCheck) add(resource *fhir.Value, path string, missing bool, reason string) {
	if kind(resource) == "" {
		return
	}
	fault := validate.Fault{Path: kind(resource) + "." + path, Missing: missing, Reason: reason}
	for i, entry := range c.root.Get("entry").List() {
		if entry.Get("resource") == resource {
			fault.Within = "Bundle.entry[" + strconv.Itoa(i) + "].resource"
		}
	}
	if len(c.faults) < validate.MaxFaults && !slices.Contains(c.faults, fault) {
		c.faults = append(c.faults, fault)
	}
}

// require records a fault for each path that a resource lacks. The fault names the first field that is absent.
func (c *contentCheck) require(resource *fhir.Value, paths ...string) {
	for _, path := range paths {
		if rest := unmatched(resource, path); rest != "" {
			absent, _, _ := strings.Cut(rest, ".")
			c.add(resource, path[:len(path)-len(rest)]+absent, true, "is missing")
		}
	}
}

// unmatched follows a path from v as far as it can, and returns the part that is left. A blank string is absent.
func unmatched(v *fhir.Value, path string) string {
	name, rest, _ := strings.Cut(path, ".")
	field := v.Get(name)
	if field == nil {
		return path
	}
	values := field.Items
	if field.Kind != fhir.KindArray {
		values = []*fhir.Value{field}
	}
	for _, value := range values {
		switch {
		case value.Kind == fhir.KindNull || value.Kind == fhir.KindString && strings.TrimSpace(value.Text) == "":
		case rest == "":
			return ""
		default:
			if left := unmatched(value, rest); len(left) < len(path) {
				path = left
			}
		}
	}
	return path
}

// requireExtension records a fault unless the element at prefix in a resource has an extension with a code.
func (c *contentCheck) requireExtension(resource, element *fhir.Value, prefix, url string) {
	if text(extension(element, url), "valueCoding", "code") == "" {
		c.add(resource, prefix+"extension('"+url+"').valueCoding.code", true, "is missing")
	}
}

// requireMedicine records a fault unless an item or a dispensed pack names its medicine by a code.
func (c *contentCheck) requireMedicine(resource *fhir.Value) {
	reference := resource.Get("medicationReference")
	if reference == nil {
		c.require(resource, "medicationCodeableConcept.coding.code")
	} else if medication := c.target(resource, "medicationReference", "Medication", resource); medication != nil {
		c.require(medication, "code.coding.code")
	}
}

// target returns the resource that a field of a resource refers to. It records a fault and returns nil unless that is a
// resource of the wanted type, either in the Bundle or contained in container.
func (c *contentCheck) target(resource *fhir.Value, field, want string, container *fhir.Value) *fhir.Value {
	reference := resource.Get(field)
	if found := c.resolve(reference, container); kind(found) == want {
		return found
	}
	if reference == nil {
		c.add(resource, field, true, "is missing")
	} else {
		c.add(resource, field, false, "must refer to the message's "+want)
	}
	return nil
}

// isZero reports whether a Quantity has the value zero.
func isZero(quantity *fhir.Value) bool {
	return quantity.Get("value") != nil && validate.Sign(quantity.Get("value")) == 0
}

// isPositive reports whether a Quantity has a value above zero.
func isPositive(quantity *fhir.Value) bool {
	return quantity.Get("value") != nil && validate.Sign(quantity.Get("value")) > 0
}

// order checks that a pharmacy can dispense an order.
func (c *contentCheck) order() {
	items := c.resources("MedicationRequest")
	for _, item := range items {
		c.item(item)
	}
	patient := c.resolve(items[0].Get("subject"), items[0])
	if kind(patient) != "Patient" { // the subject is given by its identifier
		patient = c.resource("Patient")
	}
	if identifier(patient, nhsNumberSystem) == "" {
		c.add(patient, "identifier", true, "must have the NHS number")
	}
	c.require(patient, requiredOfPatient...)

	role := c.resolve(items[0].Get("requester"), items[0])
	container := role
	if strings.HasPrefix(text(items[0], "requester", "reference"), "#") {
		container = items[0]
	}
	if prescriber := c.target(role, "practitioner", "Practitioner", container); prescriber != nil {
		c.require(prescriber, requiredOfPrescriber...)
	}
	if organisation := c.target(role, "organization", "Organization", container); organisation != nil {
		c.require(organisation, requiredOfOrganisation...)
	}
}

// item checks one MedicationRequest of an order.
func (c *contentCheck) item(item *fhir.Value) {
	c.require(item, requiredOfItem...)
	c.requireMedicine(item)
	c.requireExtension(item, item, "", extPrescriptionType)
	c.requireExtension(item, dispenseRequest(item), "dispenseRequest.", extSiteType)
	if isZero(dispenseRequest(item).Get("quantity")) {
		c.add(item, "dispenseRequest.quantity.value", false, "must be above zero")
	}
	for i, dosage := range item.Get("dosageInstruction").List() {
		if unmatched(dosage, "text") != "" && len(c.faults) < validate.MaxFaults {
			c.add(item, "dosageInstruction["+strconv.Itoa(i)+"].text", true, "is missing")
		}
	}
	isUnknown := func(coding *fhir.Value) bool { return !slices.Contains(prescriberEndorsements, text(coding, "code")) }
	hasUnknownCode := func(e *fhir.Value) bool {
		codings := e.Get("valueCodeableConcept").Get("coding").List()
		return text(e, "url") == extEndorsement && (len(codings) == 0 || slices.ContainsFunc(codings, isUnknown))
	}
	if slices.ContainsFunc(item.Get("extension").List(), hasUnknownCode) {
		c.add(item, "extension('"+extEndorsement+"')", false, "must have one of the codes "+strings.Join(prescriberEndorsements, ", "))
	}
}

// dispense checks that a dispense notification says what was handed over.
//
// A notification repeats every item, and pharmacies give a quantity of zero for those that they handed over earlier.
// Whether that is the case depends on the stored prescription; see prescriptions.NothingHandedOver. Here a zero is
// rejected only if the notification has nothing else to report.
func (c *contentCheck) dispense() {
	c.require(c.resource("MessageHeader"), "response.identifier")
	packs, reportsNothing := c.resources("MedicationDispense"), true
	for _, pack := range packs {
		c.requireMedicine(pack)
		if pack.Get("quantity") != nil {
			c.require(pack, "quantity.value")
		}
		status := prescriptions.ParseItemStatus(text(codingOf(pack.Get("type"), dispenseTypeSystem), "code"))
		handedOver := status == prescriptions.ItemDispensed || status == prescriptions.ItemPartial
		reportsNothing = reportsNothing && handedOver && isZero(pack.Get("quantity"))
	}
	if reportsNothing {
		c.add(packs[0], "quantity.value", false, "must be above zero")
	}
}

// cancellation checks that a cancellation says who requests it. It demands nothing else of the item, so that an
// incomplete order can be cancelled.
func (c *contentCheck) cancellation() { c.require(c.resource("MedicationRequest"), "requester") }

// claim checks that a claim can be paid.
func (c *contentCheck) claim() { c.require(c.root, requiredOfClaim...) }

// locate adds the path of the invalid field to an error of a parser whose text does not name that field.
func locate(err error, path string) error {
	issue, ok := err.(*fhir.Issue)
	if !ok || issue.Expression != nil {
		return err
	}
	located := *issue
	located.Expression = []string{path}
	return &located
}
