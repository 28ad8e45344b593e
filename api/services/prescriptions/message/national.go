package message

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/services/prescriptions"
)

const (
	medicineSystem = "http://snomed.info/sct"
	gmpSystem      = "https://fhir.hl7.org.uk/Id/gmp-number"
	roleIDLength   = 12
)

// nationalCheck collects the faults of a valid order under the national rules.
type nationalCheck struct {
	*Bundle
	// role is the requester's PractitionerRole, and prescriber its Practitioner.
	role, prescriber *fhir.Value
	// within locates the entry that is being checked.
	within string
	faults validate.Faults
}

// NationalFaults returns the faults for which the national service would reject a valid message. Only an order can have
// any.
func (b *Bundle) NationalFaults() validate.Faults {
	if b.Event != OrderEvent {
		return nil
	}
	item := b.resource("MedicationRequest")
	c := nationalCheck{Bundle: b, role: b.resolve(item.Get("requester"), item)}
	container := c.role
	if strings.HasPrefix(text(item, "requester", "reference"), "#") {
		container = item
	}
	c.prescriber = b.resolve(c.role.Get("practitioner"), container)
	for i, entry := range b.root.Get("entry").List() {
		resource := entry.Get("resource")
		c.within = "Bundle.entry[" + strconv.Itoa(i) + "].resource"
		if kind(resource) == "MedicationRequest" {
			c.medicine(resource)
			c.course(resource)
			c.item(resource)
		}
		c.party(resource, kind(resource))
		for j, inner := range resource.Get("contained").List() {
			c.party(inner, indexed(kind(resource)+".contained", j))
		}
	}
	return c.faults
}

func indexed(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

func (c *nationalCheck) add(rule validate.Rule, path, reason string) {
	c.faults.Add(validate.Fault{Rule: rule, Path: path, Within: c.within, Reason: reason + ", by the rule " + rule.String()})
}

func (c *nationalCheck) medicine(item *fhir.Value) {
	field, concept := "medicationCodeableConcept", item.Get("medicationCodeableConcept")
	if reference := item.Get("medicationReference"); reference != nil {
		field, concept = "medicationReference", c.resolve(reference, item).Get("code")
	}
	if codingOf(concept, medicineSystem) == nil {
		c.add(validate.OrderMedicineCode, "MedicationRequest."+field, "must name the medicine by a coding of "+medicineSystem)
	}
}

// course checks that an item's intent and repeats suit its course of therapy.
func (c *nationalCheck) course(item *fhir.Value) {
	switch itemCourse(item) {
	case prescriptions.Repeat:
		if intent := text(item, "intent"); intent != "original-order" && intent != "instance-order" {
			c.add(validate.OrderRepeatIntent, "MedicationRequest.intent",
				"must be original-order or instance-order for a continuous course")
		}
		if n, _ := number(at(item, "dispenseRequest", "numberOfRepeatsAllowed")); n > 0 {
			c.add(validate.OrderRepeatCount, "MedicationRequest.dispenseRequest.numberOfRepeatsAllowed",
				"must not be above zero for a continuous course")
		}
	case prescriptions.Acute:
		for i, e := range item.Get("extension").List() {
			if strings.HasSuffix(text(e, "url"), "/Extension-UKCore-MedicationRepeatInformation") { // it has had two hosts
				c.add(validate.OrderAcuteRepeat, indexed("MedicationRequest.extension", i),
					"must not give repeat information for an acute course")
			}
		}
	}
}

// item checks an item's long-form prescription ID and its categories.
func (c *nationalCheck) item(item *fhir.Value) {
	id := extension(item.Get("groupIdentifier"), extLongID).Get("valueIdentifier")
	if text(id, "system") == "" || text(id, "value") == "" {
		c.add(validate.OrderLongID, "MedicationRequest.groupIdentifier.extension",
			"must have Extension-DM-PrescriptionId with a system and a value")
	}
	for i, category := range item.Get("category").List() {
		if len(category.Get("coding").List()) > 1 {
			c.add(validate.OrderCategory, indexed("MedicationRequest.category", i)+".coding", "must have only one coding")
		}
	}
}

// party checks a resource at the given path, if it is a role, a practitioner or an organisation.
func (c *nationalCheck) party(resource *fhir.Value, path string) {
	switch kind(resource) {
	case "PractitionerRole":
		c.roleIDs(resource, path+".identifier")
		c.telecom(resource, path+".telecom", "value", "use")
	case "Practitioner":
		c.userIDs(resource, path+".identifier")
		c.telecom(resource, path+".telecom", "value", "use")
	case "Organization":
		c.telecom(resource, path+".telecom", "value")
	}
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

func (c *nationalCheck) roleIDs(role *fhir.Value, path string) {
	ids := role.Get("identifier").List()
	isRoleID := func(id *fhir.Value) bool { return text(id, "system") == roleSystem }
	if role == c.role && len(ids) > 0 && !slices.ContainsFunc(ids, isRoleID) {
		c.add(validate.OrderRoleID, path, "must include one of the system "+roleSystem)
	}
	for i, id := range ids {
		if value := text(id, "value"); isRoleID(id) && (len(value) != roleIDLength || !isDigits(value)) {
			c.add(validate.OrderRoleID, indexed(path, i)+".value", "must have 12 digits")
		}
	}
}

func (c *nationalCheck) userIDs(practitioner *fhir.Value, path string) {
	for i, id := range practitioner.Get("identifier").List() {
		switch system := text(id, "system"); {
		case system == userSystem && !isDigits(text(id, "value")):
			c.add(validate.OrderUserID, indexed(path, i)+".value", "must have only digits")
		case system == gmpSystem && practitioner == c.prescriber:
			c.add(validate.OrderGMPNumber, indexed(path, i), "must not be a GMP number for the requester")
		}
	}
}

func (c *nationalCheck) telecom(resource *fhir.Value, path string, required ...string) {
	for i, contact := range resource.Get("telecom").List() {
		for _, field := range required {
			if contact.Get(field) == nil {
				c.add(validate.OrderTelecom, indexed(path, i)+"."+field, "is missing")
			}
		}
	}
}

// RejectNational returns the error for the faults of enforced rules.
func RejectNational(faults validate.Faults) error { return faults.Reject(nil, invalidContent) }

// ValidationOutcome returns the result of $validate for a valid message, with a warning for each national fault.
func ValidationOutcome(faults validate.Faults, now time.Time) []byte {
	issues := []*fhir.Issue{{Severity: "information", Type: "informational"}}
	for _, f := range faults {
		issues = append(issues,
			&fhir.Issue{Severity: "warning", Type: "business-rule", Diagnostics: f.String(), Expression: []string{f.Path}})
	}
	return fhir.OutcomeWithMeta(OutcomeMeta(now), issues...)
}
