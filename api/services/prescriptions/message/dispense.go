package message

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// nonDispensingReasons are why an item is not dispensed (contract 2.6).
var nonDispensingReasons = map[string]string{
	"0001": "Not required as instructed by the patient", "0002": "Clinically unsuitable", "0003": "Owings note issued to patient",
	"0004": "Prescription cancellation", "0005": "Prescription cancellation due to death", "0006": "Illegal NHS prescription",
	"0007": "Prescribed out of scope item", "0008": "Item or prescription expired", "0009": "Item not allowed on FP10",
	"0010": "Patient did not collect medication", "0011": "Patient purchased medication over the counter",
}

const (
	dispenseReasonSystem = codeSystems + "medicationdispense-status-reason"
	dispenseTypeSystem   = codeSystems + "medicationdispense-type"
	businessStatusSystem = codeSystems + "EPS-task-business-status"
)

// mostPacks is how many lines a notification may have. An item has several when it was made
// up from several packs.
const mostPacks = prescriptions.MaxPacks

// commonOfDispenses are what all lines of a notification agree on.
var commonOfDispenses = [...]path{
	member("whenHandedOver"), member("subject"),
	extended("", extBusinessStatus, itself), extended("", extRepeat, itself),
}

// ParseDispense parses and validates a dispense-notification.
func ParseDispense(b *Bundle) (prescriptions.Notification, error) {
	notification, err := readNotification(b)
	return notification, checkContent(b, err, (*contentCheck).dispense)
}

// readNotification extracts a dispense notification from its message, and checks the fields that it reads.
func readNotification(b *Bundle) (prescriptions.Notification, error) {
	lines := b.resources("MedicationDispense")
	var n prescriptions.Notification
	if err := checkDispenses(b, lines); err != nil {
		return n, err
	}
	performer, organisation, err := b.dispenser(lines)
	if err != nil {
		return n, err
	}
	n.By = b.actor(performer)
	n.By.Organisation, n.By.OrganisationName = odsCode(organisation), organisation.Get("name").Str()
	if err := checkActor(n.By); err != nil {
		return n, err
	}
	if n.Message, err = b.messageID(); err != nil {
		return n, err
	}
	header := b.resource("MessageHeader")
	n.Release = strings.ToLower(text(header, "response", "identifier"))
	if n.Replaces, err = replaces(header); err != nil {
		return n, err
	}
	if n.By.Organisation == "" && n.Release == "" { // anybody could say what a pharmacy has handed over
		return n, missingField("Organization", "identifier")
	}
	if err := readDispense(b, &n, lines[0]); err != nil {
		return n, err
	}
	if err := readDispensed(b, &n, lines); err != nil {
		return n, err
	}
	n.ID, err = prescriptionOf(lines)
	n.Body, n.Same = b.json(), b.sameBy(handedOver)
	return n, err
}

// handedOver is what a notification says, in one form also for who put it together anew to send it
// again: what it replaces, of each line all but what that is called, and who pays. What it follows
// says nothing: some pharmacies name that anew each time.
func handedOver(b *Bundle) []string {
	header := b.resource("MessageHeader")
	parts := []string{strings.ToLower(text(extension(header, extReplacementOf), "valueIdentifier", "value"))}
	for _, line := range b.resources("MedicationDispense") {
		var out []byte
		for _, p := range sortedMembers(line) {
			switch p.Name {
			case "identifier":
			case "whenHandedOver": // some write when the message was put together; to correct the day is to say something else
				day := p.Value.Str()
				out = element(out, p.Name, fhir.NewString(day[:min(len(day), len(time.DateOnly))]))
			default:
				out = element(out, p.Name, p.Value)
			}
		}
		if medication := line.Get("medicationReference"); medication != nil {
			out = element(out, "Medication", b.resolve(medication, line))
		}
		parts = append(parts, names.ReplaceAllString(string(out), ""))
	}
	for _, organisation := range b.resources("Organization") {
		parts = append(parts, names.ReplaceAllString(string(element(nil, "Organization", organisation)), ""))
	}
	slices.Sort(parts[1:]) // neither lines nor organisations have an order
	return parts
}

func checkDispenses(b *Bundle, lines []*fhir.Value) error {
	if err := few(lines, "MedicationDispense", 1, mostPacks); err != nil {
		return err
	}
	for _, p := range commonOfDispenses {
		if err := agree("MedicationDispense", lines, p.name, p.of); err != nil {
			return err
		}
	}
	if agree("MedicationDispense", lines, "", extended("", extNonDispensing, itself).of) != nil {
		// The whole prescription has one reason for not being dispensed, which each line repeats.
		const element = "MedicationDispense.extension:prescriptionNonDispensingReason"
		issue := coded("invalid", spineSystem, "INVALID_VALUE", "Expected all MedicationDispenses to have the same value for "+element)
		issue.Diagnostics, issue.Expression = issue.Coding.Display, []string{element}
		return issue
	}
	if len(b.resources("Organization")) == 0 {
		return few(nil, "Organization", 1, 1)
	}
	return nil
}

// dispenser returns who dispensed and where. All lines have the one performer, and the
// organisation says who pays it.
func (b *Bundle) dispenser(lines []*fhir.Value) (performer, organisation *fhir.Value, err error) {
	performers := make([]*fhir.Value, len(lines))
	for i, line := range lines {
		if len(line.Get("performer").List()) != 1 {
			return nil, nil, badValue("Expected MedicationDispense to have exactly one performer.")
		}
		performers[i] = b.resolve(at(line, "performer", "actor"), line)
	}
	if err := agree("MedicationDispense", performers, "performer", itself); err != nil {
		return nil, nil, err
	}
	if performer = performers[0]; performer == nil {
		return nil, nil, missingField("MedicationDispense", "performer")
	}
	organisation = b.resolve(performer.Get("organization"), lines[0])
	if kind(organisation) != "Organization" {
		organisation = b.resource("Organization")
	}
	if extension(extension(organisation, extRelationships), "reimbursementAuthority") == nil {
		return nil, nil, locate(badValue("The dispense notification is missing the reimbursement authority and it should be provided."),
			"Organization.extension('"+extRelationships+"')")
	}
	return performer, organisation, nil
}

// replaces reads Extension-replacementOf: the message that this one amends.
func replaces(v *fhir.Value) (prescriptions.MessageID, error) {
	e := extension(v, extReplacementOf)
	if e == nil {
		return "", nil
	}
	id := text(e, "valueIdentifier", "value")
	if !fhir.IsUUID(id) {
		return "", invalidValue("extension(\"" + extReplacementOf + "\")")
	}
	return messageIDOf(id), nil
}

// readDispense reads what all lines say alike.
func readDispense(b *Bundle, n *prescriptions.Notification, line *fhir.Value) (err error) {
	if n.Person, err = b.person(line.Get("subject"), line); err != nil {
		return err
	}
	status := text(extension(line, extBusinessStatus), "valueCoding", "code")
	if n.Status = prescriptions.ParseStatus(status); n.Status == prescriptions.NoStatus {
		return invalidValue(`MedicationDispense.extension("` + extBusinessStatus + `")`)
	}
	var ok bool
	if n.HandedOver, ok = moment(line.Get("whenHandedOver")); !ok {
		return missingField("MedicationDispense", "whenHandedOver")
	}
	// The line says how many issues there are and which one it is of, and so does basedOn, as the pharmacy was given it: that
	// goes first for the issue, since some pharmacies count the one that they hand over among those issued.
	allowed, counted := repeats(line)
	released, issued := repeats(at(authorising(line), "basedOn"))
	n.Issues, n.Issue = cmp.Or(spineCount(allowed), spineCount(released)), cmp.Or(spineCount(issued), spineCount(counted))
	return nil
}

// authorising is the MedicationRequest that a line was dispensed for.
func authorising(line *fhir.Value) *fhir.Value {
	local, _ := strings.CutPrefix(text(line, "authorizingPrescription", "reference"), "#")
	return contained(line, local)
}

// readDispensed reads each line's own. Lines of one item are its packs: they have one status,
// and the item counts once.
func readDispensed(b *Bundle, n *prescriptions.Notification, lines []*fhir.Value) error {
	places := map[string]int{}
	for _, line := range lines {
		request := authorising(line)
		if request == nil {
			return missingField("MedicationDispense", "authorizingPrescription")
		}
		item := prescriptions.NotifiedItem{ID: strings.ToUpper(identifier(request, itemNumberSystem))}
		if !fhir.IsUUID(item.ID) {
			return invalidValue("MedicationRequest.identifier")
		}
		item.Status = prescriptions.ParseItemStatus(codingOf(line.Get("type"), dispenseTypeSystem).Get("code").Str())
		if item.Status == prescriptions.NoItemStatus {
			return invalidValue("MedicationDispense.type")
		}
		reason := at(line, "statusReasonCodeableConcept", "coding")
		if item.Reason = reason.Get("code").Str(); item.Reason != "" && nonDispensingReasons[item.Reason] == "" {
			return badValue("MedicationDispense.statusReasonCodeableConcept must have a system of '" + dispenseReasonSystem + "' and a value from that system.")
		}
		item.Packs, item.Zero = []prescriptions.Pack{b.packOf(line)}, isZero(line.Get("quantity"))
		place, another := places[item.ID]
		if !another {
			places[item.ID] = len(n.Items)
			n.Items = append(n.Items, item)
			continue
		}
		first := &n.Items[place]
		if first.Status != item.Status {
			return badValue("Expected all packs of an item to have the same value for MedicationDispense.type.")
		}
		first.Reason, first.Zero = cmp.Or(first.Reason, item.Reason), first.Zero || item.Zero
		if !slices.Contains(first.Packs, item.Packs[0]) {
			first.Packs = append(first.Packs, item.Packs[0])
		}
	}
	if len(n.Items) > mostItems {
		return tooMany("MedicationDispense", mostItems)
	}
	return nil
}

// packOf returns the product that a line names, and its lot. It omits a text that is longer than any real one. It also
// reads a JSON number, because a recall would otherwise miss the patient.
func (b *Bundle) packOf(line *fhir.Value) prescriptions.Pack {
	const longest = 100
	read := func(v *fhir.Value) string {
		if v == nil || v.Kind != fhir.KindString && v.Kind != fhir.KindNumber || len(v.Text) > longest {
			return ""
		}
		return v.Text
	}
	return prescriptions.Pack{
		Code: read(at(b.medication(line), "coding", "code")),
		Lot:  read(at(b.resolve(line.Get("medicationReference"), line), "batch", "lotNumber")),
	}
}

// DispensedItems returns the items of a notification that was taken before.
func DispensedItems(b *Bundle) []prescriptions.NotifiedItem {
	var n prescriptions.Notification
	_ = readDispensed(b, &n, b.resources("MedicationDispense")) // what this build would refuse has the items before the fault
	return n.Items
}

// prescriptionOf reads the prescription that all lines were dispensed for.
func prescriptionOf(lines []*fhir.Value) (prescriptions.ID, error) {
	requests := make([]*fhir.Value, len(lines))
	for i, line := range lines {
		requests[i] = authorising(line)
	}
	group := member("groupIdentifier")
	if err := agree("MedicationRequest", requests, "groupIdentifier", func(v *fhir.Value) *fhir.Value { return group.of(v).Get("value") }); err != nil {
		return "", err
	}
	return shortForm("MedicationRequest", "groupIdentifier", requests[0].Get("groupIdentifier"))
}
