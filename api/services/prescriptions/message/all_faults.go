package message

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// withAllFaults adds a detail to the error of a rejected message. The parsers stop at the first fault, as the national
// service does, and its texts omit the expected systems. The detail lists every fault that FHIR's rules and check find.
// It never decides whether a message is accepted.
func withAllFaults(b *Bundle, err error, check func(*contentCheck)) error {
	issue, ok := err.(*fhir.Issue)
	if !ok {
		return err
	}
	if issue.Status >= 500 { // the fault is the node's, and the detail says what it lacks
		return err
	}
	c := contentCheck{Bundle: b, faults: contentRules.Check(b.root)}
	c.expect(fhir.IsUUID(text(b.root, "identifier", "value")), b.root, "identifier.value", "must be a UUID")
	check(&c)
	return issue.WithDetail(c.faults.Error())
}

// expect records a fault unless a condition holds.
func (c *contentCheck) expect(holds bool, resource *fhir.Value, path, reason string) {
	if !holds {
		c.add(resource, path, false, reason)
	}
}

// expectEntries records a fault for each resource type that the message lacks.
func (c *contentCheck) expectEntries(resourceTypes ...string) {
	for _, name := range resourceTypes {
		c.expect(c.resource(name) != nil, c.root, "entry", "must have a resource of type "+name)
	}
}

// wholeOrder checks the elements that the parser of an order reads, and then its content.
func (c *contentCheck) wholeOrder() {
	c.expectEntries("MedicationRequest", "Patient", "PractitionerRole", "Practitioner", "Organization")
	items := c.resources("MedicationRequest")
	if len(items) == 0 || len(items) > maxItems {
		return
	}
	for _, item := range items {
		c.itemIdentifiers(item)
		c.expect(itemCourse(item) != 0, item, "courseOfTherapyType",
			"must have the code acute, continuous or continuous-repeat-dispensing")
	}
	item := items[0] // all items must agree on the rest
	c.subject(item)
	c.nomination(item)
	role := c.target(item, "requester", "PractitionerRole", item)
	if isPrimaryCare(item) {
		c.require(c.resolve(role.Get("organization"), role), "partOf")
	}
	c.order()
}

// itemIdentifiers checks the identifiers of a MedicationRequest and of its prescription.
func (c *contentCheck) itemIdentifiers(item *fhir.Value) {
	c.expect(fhir.IsUUID(identifier(item, itemNumberSystem)), item, "identifier",
		"must have a UUID with the system "+itemNumberSystem)
	system := text(item, "groupIdentifier", "system")
	c.expect(system == orderNumberSystem || system == oldOrderNumberSystem, item, "groupIdentifier.system",
		"must be "+orderNumberSystem)
	_, err := prescriptions.ParseID(text(item, "groupIdentifier", "value"))
	c.expect(err == nil, item, "groupIdentifier.value", "must be a prescription ID that ends with its check character")
}

// subject checks that a resource names its patient.
func (c *contentCheck) subject(resource *fhir.Value) {
	_, err := c.person(resource.Get("subject"), resource)
	c.expect(err == nil, resource, "subject", "must lead to a valid NHS number with the system "+nhsNumberSystem)
}

// nomination checks that an item names a dispenser if its site type needs one.
func (c *contentCheck) nomination(item *fhir.Value) {
	site := text(extension(dispenseRequest(item), extSiteType), "valueCoding", "code")
	performer := at(item, "dispenseRequest", "performer")
	unstated := site == "" && performer == nil
	if site == noNomination || unstated {
		return
	}
	c.expect(slices.Contains([]string{"", "P1", "P2", "P3"}, site), item, "dispenseRequest.extension('"+extSiteType+"')",
		"must have the code P1, P2, P3 or "+noNomination)
	c.expect(prescriptions.IsODS(odsCode(c.resolve(performer, item))), item, "dispenseRequest.performer",
		"must have an identifier with the system "+organisationCode)
}

// wholeNotification checks the elements that the parser of a dispense notification reads, and then its content.
func (c *contentCheck) wholeNotification() {
	c.expectEntries("MedicationDispense", "Organization")
	packs := c.resources("MedicationDispense")
	if len(packs) == 0 || len(packs) > maxPacks {
		return
	}
	c.subject(packs[0])
	c.require(packs[0], "whenHandedOver", "performer.actor")
	c.requireExtension(packs[0], packs[0], "", extBusinessStatus)
	for _, pack := range packs {
		status := prescriptions.ParseItemStatus(text(codingOf(pack.Get("type"), dispenseTypeSystem), "code"))
		c.expect(status != prescriptions.NoItemStatus, pack, "type", "must have a code of the system "+dispenseTypeSystem)
		item := authorising(pack)
		c.expect(item != nil, pack, "authorizingPrescription", "must refer to a contained MedicationRequest")
		c.itemIdentifiers(item)
	}
	c.dispense()
}
