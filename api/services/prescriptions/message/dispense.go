package message

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// nonDispensingReasons maps the reason codes for not dispensing an item to their display names.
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

// maxPacks is how many lines a notification may have. An item has several when it was made
// up from several packs.
const maxPacks = prescriptions.MaxPacks

// commonOfDispenses lists the fields that must be equal in all lines of a notification.
var commonOfDispenses = [...]path{
	member("whenHandedOver"), member("subject"),
	extended("", extBusinessStatus, itself), extended("", extRepeat, itself),
}

// ParseDispense parses and validates a dispense-notification.
func ParseDispense(b *Bundle) (prescriptions.Notification, error) {
	notification, err := readNotification(b)
	err = checkContent(b, err, (*contentCheck).dispense)
	return notification, withAllFaults(b, err, (*contentCheck).wholeNotification)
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
	if n.By.Organisation == "" && n.Release == "" { // nothing would tie the message to the dispenser
		return n, missingField("Organization", "identifier")
	}
	if err := readDispense(b, &n, lines[0]); err != nil {
		return n, err
	}
	if err := readDispensed(b, &n, lines); err != nil {
		return n, err
	}
	n.ID, err = prescriptionOf(lines)
	n.Body, n.Same = b.json(), b.sameBy(canonicalNotification)
	return n, err
}

// canonicalNotification returns a canonical form of a notification, for recognising a retry. It omits resource IDs and the release
// ID, which some systems regenerate when they resend a message.
func canonicalNotification(b *Bundle) []string {
	header := b.resource("MessageHeader")
	parts := []string{strings.ToLower(text(extension(header, extReplacementOf), "valueIdentifier", "value"))}
	for _, line := range b.resources("MedicationDispense") {
		var out []byte
		for _, p := range sortedMembers(line) {
			switch p.Name {
			case "identifier":
			case "whenHandedOver": // compare only the day, because some systems write the time of sending
				day := p.Value.Str()
				out = element(out, p.Name, fhir.NewString(day[:min(len(day), len(time.DateOnly))]))
			default:
				out = element(out, p.Name, p.Value)
			}
		}
		if medication := line.Get("medicationReference"); medication != nil {
			out = element(out, "Medication", b.resolve(medication, line))
		}
		parts = append(parts, volatileElements.ReplaceAllString(string(out), ""))
	}
	for _, organisation := range b.resources("Organization") {
		parts = append(parts, volatileElements.ReplaceAllString(string(element(nil, "Organization", organisation)), ""))
	}
	slices.Sort(parts[1:]) // neither lines nor organisations have an order
	return parts
}

func checkDispenses(b *Bundle, lines []*fhir.Value) error {
	if err := checkCount(lines, "MedicationDispense", 1, maxPacks); err != nil {
		return err
	}
	for _, p := range commonOfDispenses {
		if err := checkEqual("MedicationDispense", lines, p.name, p.of); err != nil {
			return err
		}
	}
	if checkEqual("MedicationDispense", lines, "", extended("", extNonDispensing, itself).of) != nil {
		// The whole prescription has one reason for not being dispensed, which each line repeats.
		const element = "MedicationDispense.extension:prescriptionNonDispensingReason"
		issue := coded("invalid", spineSystem, "INVALID_VALUE", "Expected all MedicationDispenses to have the same value for "+element)
		issue.Diagnostics, issue.Expression = issue.Coding.Display, []string{element}
		return issue
	}
	if len(b.resources("Organization")) == 0 {
		return checkCount(nil, "Organization", 1, 1)
	}
	return nil
}

// dispenser returns the performer, which all lines must share, and its organisation, which must name a reimbursement
// authority.
func (b *Bundle) dispenser(lines []*fhir.Value) (performer, organisation *fhir.Value, err error) {
	performers := make([]*fhir.Value, len(lines))
	for i, line := range lines {
		if len(line.Get("performer").List()) != 1 {
			return nil, nil, badValue("Expected MedicationDispense to have exactly one performer.")
		}
		performers[i] = b.resolve(at(line, "performer", "actor"), line)
	}
	if err := checkEqual("MedicationDispense", performers, "performer", itself); err != nil {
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

// readDispense reads the fields that all lines share.
func readDispense(b *Bundle, n *prescriptions.Notification, line *fhir.Value) (err error) {
	if n.Person, err = b.person(line.Get("subject"), line); err != nil {
		return err
	}
	status := text(extension(line, extBusinessStatus), "valueCoding", "code")
	if n.Status = prescriptions.ParseStatus(status); n.Status == prescriptions.NoStatus {
		return invalidValue(`MedicationDispense.extension("` + extBusinessStatus + `")`)
	}
	var ok bool
	if n.HandedOver, ok = parseTime(line.Get("whenHandedOver")); !ok {
		return missingField("MedicationDispense", "whenHandedOver")
	}
	// Both the line and basedOn have repeat information. The issue number in basedOn wins, because it comes from the
	// release, whereas some pharmacies count the current issue as already issued.
	allowed, counted := repeats(line)
	released, issued := repeats(at(authorising(line), "basedOn"))
	n.Issues, n.Issue = cmp.Or(issueCount(allowed), issueCount(released)), cmp.Or(issueCount(issued), issueCount(counted))
	return nil
}

// authorising returns the MedicationRequest that a line fulfils.
func authorising(line *fhir.Value) *fhir.Value {
	local, _ := strings.CutPrefix(text(line, "authorizingPrescription", "reference"), "#")
	return contained(line, local)
}

// readDispensed groups the lines into items. The lines of one item are its packs, and must have the same status.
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
		// A line that has no reason of its own may give one for the whole prescription.
		overall := text(extension(line, extNonDispensing), "valueCoding", "code")
		if item.Status == prescriptions.ItemNotDispensed && nonDispensingReasons[overall] != "" {
			item.Reason = cmp.Or(item.Reason, overall)
		}
		item.Packs = []prescriptions.Pack{b.packOf(line)}
		item.Zero, item.Positive = isZero(line.Get("quantity")), isPositive(line.Get("quantity"))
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
		first.Reason = cmp.Or(first.Reason, item.Reason)
		first.Zero, first.Positive = first.Zero || item.Zero, first.Positive || item.Positive
		if !slices.Contains(first.Packs, item.Packs[0]) {
			first.Packs = append(first.Packs, item.Packs[0])
		}
	}
	if len(n.Items) > maxItems {
		return tooMany("MedicationDispense", maxItems)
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

// DispensedItems returns the items of a stored notification.
func DispensedItems(b *Bundle) []prescriptions.NotifiedItem {
	var n prescriptions.Notification
	_ = readDispensed(b, &n, b.resources("MedicationDispense")) // on an error, keep the items read so far
	return n.Items
}

// prescriptionOf reads the prescription that all lines were dispensed for.
func prescriptionOf(lines []*fhir.Value) (prescriptions.ID, error) {
	requests := make([]*fhir.Value, len(lines))
	for i, line := range lines {
		requests[i] = authorising(line)
	}
	group := member("groupIdentifier")
	if err := checkEqual("MedicationRequest", requests, "groupIdentifier", func(v *fhir.Value) *fhir.Value { return group.of(v).Get("value") }); err != nil {
		return "", err
	}
	return shortForm("MedicationRequest", "groupIdentifier", requests[0].Get("groupIdentifier"))
}
