package message

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/services/prescriptions"
)

// TrackedPrescription is a prescription with the stored messages that the clinical tracker needs.
type TrackedPrescription struct {
	*prescriptions.Prescription
	Order         []byte
	Notifications map[prescriptions.MessageID][]byte
}

const participantReference = "http://hl7.org/fhir/5.0/StructureDefinition/extension-RequestOrchestration.action.participant.typeReference"

// clinicalYears is how far back the clinical tracker looks.
const clinicalYears = 2

// Recent reports whether a prescription is new enough for a search by patient.
func Recent(p *prescriptions.Prescription, now time.Time) bool {
	return !p.Written.Before(calendar.AddYears(now, -clinicalYears))
}

// RequestGroups returns the response to GET /RequestGroup. For each NHS number it has a Patient, followed by a
// RequestGroup for each issue.
func RequestGroups(found []TrackedPrescription) []byte {
	var entries []fhir.Entry
	total := 0
	for i, p := range found {
		patient := NameUUID("patient", string(p.Person))
		if i == 0 || p.Person != found[i-1].Person {
			entries = append(entries, included(patient, patientOf(p, false)))
		}
		for place := range p.Issues {
			number := place + 1
			group := requestGroup(p, number, patient)
			group.Set("extension", fhir.NewArray(groupExtensions(p, number, true)...))
			entries = append(entries, matched(NameUUID("group", string(p.ID), strconv.Itoa(number)), group))
			total++
		}
	}
	return fhir.Bundle{Total: total, Entries: entries, SearchFirst: true, KeepEmptyEntry: true}.JSON()
}

// patientOf returns the order's Patient. Unless whole is set, it has only the NHS number and name.
func patientOf(p TrackedPrescription, whole bool) *fhir.Value {
	patient := fhir.Object("resourceType", "Patient", "identifier", list(identified(nhsNumberSystem, string(p.Person))))
	sent := (&Bundle{root: parseStored(p.Order)}).resource("Patient")
	members := []string{"name"}
	if whole {
		members = []string{"name", "gender", "birthDate", "address"}
	}
	for _, name := range members {
		if v := sent.Get(name); v != nil {
			patient.Set(name, v)
		}
	}
	return patient
}

// groupIntents maps a course of therapy to the clinical tracker's intent.
var groupIntents = map[prescriptions.Course]string{
	prescriptions.Acute: "order", prescriptions.Repeat: "instance-order", prescriptions.RepeatDispensing: "reflex-order",
}

func requestGroup(p TrackedPrescription, number int, patient string) *fhir.Value {
	return fhir.Object("resourceType", "RequestGroup",
		"identifier", list(identified(orderNumberSystem, p.ID.String())),
		"subject", reference(patient), "status", "active", "intent", nonEmpty(groupIntents[p.Course]),
		"authoredOn", dateTime(p.Written))
}

// groupExtensions returns an issue's status, number and pending cancellation. A list also shows pending item
// cancellations, and a single view shows the prescription type and the reasons.
func groupExtensions(p TrackedPrescription, number int, listed bool) []*fhir.Value {
	issue := p.IssueAt(number)
	status := statusHistory(extend("status", "valueCoding", coding(businessStatusSystem, issue.Status.Code(), issue.Status.Display())))
	extensions := status[:1:1] // clients expect it first
	if !listed && p.Type != "" {
		extensions = append(extensions, extend(extPrescriptionType, "valueCoding", coding(codeSystems+"prescription-type", p.Type, "")))
	}
	if p.Course != prescriptions.Acute {
		extensions = append(extensions, extend(extRepeat, "extension", list(
			extend("numberOfRepeatsIssued", "valueInteger", number),
			extend("numberOfRepeatsAllowed", "valueInteger", p.Total()))))
	}
	some, all := pending(issue)
	parts := []*fhir.Value{extend("prescriptionPendingCancellation", "valueBoolean", all)}
	if listed {
		parts = append(parts, extend("lineItemPendingCancellation", "valueBoolean", some))
	}
	extensions = append(extensions, extend(extPending, "extension", list(parts...)), status[1])
	if !listed {
		extensions = append(extensions, groupReasons(issue, all)...)
	}
	return extensions
}

// statusHistory returns the status history extension under both its current and its former URL.
func statusHistory(what *fhir.Value) []*fhir.Value {
	return []*fhir.Value{extend(extStatusHistory, "extension", list(what)), extend(extHistory, "extension", list(what))}
}

// groupReasons returns why an issue was cancelled, is marked or was not dispensed. It uses the first item with a
// reason.
func groupReasons(issue *prescriptions.Issue, pending bool) []*fhir.Value {
	for i := range issue.Items {
		item := &issue.Items[i]
		switch c := &item.Cancellation; {
		case c.IsRequested() && (pending || issue.Status == prescriptions.Cancelled):
			return statusHistory(extend("cancellationReason", "valueCoding", coding(cancelReasonSystem, c.Reason, c.ReasonDisplay)))
		case item.Reason != "" && issue.Status == prescriptions.NotDispensed:
			return []*fhir.Value{extend(extNonDispensing, "valueCoding", coding(dispenseReasonSystem, item.Reason, nonDispensingReasons[item.Reason]))}
		}
	}
	return nil
}

// pending reports whether some, and whether all, of an issue's remaining items are marked for cancellation.
func pending(issue *prescriptions.Issue) (some, all bool) {
	all = true
	for i := range issue.Items {
		item := &issue.Items[i]
		marked := item.Pending()
		some = some || marked
		all = all && (marked || item.Status == prescriptions.ItemCancelled || item.Status == prescriptions.ItemExpired)
	}
	return some, some && all
}

// ClinicalView returns the response to GET /RequestGroup/{id}: one issue with its items, dispenses and history. Number
// 0 means the current issue. It reports false if the issue does not exist.
func ClinicalView(p TrackedPrescription, number int) ([]byte, bool) {
	if number == 0 {
		number = p.IssueNumber()
	}
	issue := p.IssueAt(number)
	if issue == nil {
		return nil, false
	}
	v := &clinicalView{TrackedPrescription: p, issue: issue, number: number, order: &Bundle{root: parseStored(p.Order)},
		patient: NameUUID("patient", string(p.Person)), prescriber: NameUUID("prescriber", string(p.ID))}
	patient := patientOf(p, true)
	patient.Set("id", fhir.NewString(v.patient))
	entries := []fhir.Entry{
		included(v.patient, patient),
		included(v.prescriber, organisationRole(v.prescriber, p.Prescriber.Organisation)),
	}
	var items []*fhir.Value
	for place := range p.Items {
		id := v.itemID(place)
		entries = append(entries, included(id, v.item(place)))
		items = append(items, fhir.Object("resource", reference(id)))
	}
	dispenses, dispensed := v.dispensed()
	entries = append(entries, dispenses...)
	group := requestGroup(v.TrackedPrescription, v.number, v.patient)
	group.Set("id", fhir.NewString(v.groupID()))
	if author := identifiedBy(organisationCode, v.Prescriber.Organisation, ""); author != nil {
		group.Set("author", author)
	}
	group.Set("extension", fhir.NewArray(groupExtensions(v.TrackedPrescription, v.number, false)...))
	supply := fhir.Object("repeat", fhir.Object("frequency", 1, "period", v.SupplyDays, "periodUnit", "d"))
	actions := []*fhir.Value{
		v.action(items, "title", "Prescription Line Items(Medications)", "timingTiming", supply),
		v.action(v.history(dispensed), "title", "Prescription status transitions"),
	}
	group.Set("action", fhir.NewArray(actions...))
	entries = append(entries, matched(group.Get("id").Str(), group))
	return fhir.Bundle{Total: 1, Entries: entries, SearchFirst: true}.JSON(), true
}

// clinicalView builds the Bundle for one issue.
type clinicalView struct {
	TrackedPrescription
	issue               *prescriptions.Issue
	number              int
	order               *Bundle
	patient, prescriber string
}

func organisationRole(id, ods string) *fhir.Value {
	return fhir.Object("resourceType", "PractitionerRole", "id", nonEmpty(id), "organization", identifiedBy(organisationCode, ods, ""))
}

func (v *clinicalView) itemID(place int) string {
	return NameUUID("item", string(v.ID), strconv.Itoa(v.number), v.Items[place].ID)
}

// sent returns the original MedicationRequest of an item.
func (v *clinicalView) sent(place int) *fhir.Value { return v.order.orderedItem(v.Items[place].ID) }

// orderedItem returns the MedicationRequest with an upper-case item ID, or nil.
func (b *Bundle) orderedItem(id string) *fhir.Value {
	for _, r := range b.resources("MedicationRequest") {
		if strings.ToUpper(identifier(r, itemNumberSystem)) == id {
			return r
		}
	}
	return nil
}

func (v *clinicalView) item(place int) *fhir.Value {
	item, state, sent := v.Items[place], v.issue.Items[place], v.sent(place)
	parts := []*fhir.Value{extend("dispenseStatus", "valueCoding", itemStatus(state.Status))}
	if state.Update.Status != "" {
		parts = append(parts, extend("statusUpdate", "valueString", nonEmpty(state.Update.Status)), extend("statusUpdateTime", "valueDateTime", instant(state.Update.At)))
	}
	dispense := fhir.Object("quantity", at(sent, "dispenseRequest", "quantity"), "performer", identifiedBy(organisationCode, v.Nominated, ""))
	if v.SiteType != "" {
		dispense.Set("extension", fhir.NewArray(extend(extSiteType, "valueCoding", coding(codeSystems+"dispensing-site-preference", v.SiteType, ""))))
	}
	request := fhir.Object("resourceType", "MedicationRequest", "id", nonEmpty(v.itemID(place)),
		"identifier", list(identified(itemNumberSystem, item.ID)),
		"subject", reference(v.patient), "status", nonEmpty(state.Status.RequestStatus()), "intent", nonEmpty(groupIntents[v.Course]),
		"requester", reference(v.prescriber),
		"groupIdentifier", identified(orderNumberSystem, v.ID.String()),
		"medicationCodeableConcept", medication(item.Medication),
		"courseOfTherapyType", fhir.Object("coding", list(courseOf(v.Course))),
		"dispenseRequest", dispense,
		"dosageInstruction", sent.Get("dosageInstruction"), "substitution", sent.Get("substitution"),
		"extension", list(extend(extDispensing, "extension", list(parts...)),
			extend(extPending, "extension", list(extend("lineItemPendingCancellation", "valueBoolean", state.Pending())))))
	if c := state.Cancellation; c.IsRequested() && (state.Pending() || state.Status == prescriptions.ItemCancelled) {
		request.Set("statusReason", concept(cancelReasonSystem, c.Reason, c.ReasonDisplay))
	}
	return request
}

// medication returns a medicine's name, with the SNOMED CT root concept as its code, as the national tracker does.
func medication(name string) *fhir.Value {
	return fhir.Object("coding", list(coding("http://snomed.info/sct", "138875005", "")), "text", nonEmpty(name))
}

// itemStatus is the status of an item as the clinical tracker displays it.
func itemStatus(s prescriptions.ItemStatus) *fhir.Value {
	if s == prescriptions.ItemCancelled {
		return coding(dispenseTypeSystem, s.Code(), "Item Cancelled")
	}
	return coding(dispenseTypeSystem, s.Code(), s.Display())
}

// dispensed returns the dispenser and a MedicationDispense for each pack of each notification in effect. It also
// returns the references to them, by notification.
func (v *clinicalView) dispensed() (entries []fhir.Entry, by map[prescriptions.MessageID][]*fhir.Value) {
	by = map[prescriptions.MessageID][]*fhir.Value{}
	performer := NameUUID("performer", string(v.ID), strconv.Itoa(v.number))
	for _, c := range v.Changes {
		stands := slices.ContainsFunc(v.issue.Notifications, func(n prescriptions.AppliedNotification) bool { return n.Message == c.Message })
		if !stands || c.Event != prescriptions.EventNotify && c.Event != prescriptions.EventAmend {
			continue
		}
		packs := packsOf(v.Notifications[c.Message])
		for _, step := range c.Steps {
			if step.Issue+1 != v.number || step.Event != c.Event {
				continue
			}
			for place, moved := range step.Items {
				for _, pack := range packs.of(v.Items[place].ID) {
					id := NameUUID(append([]string{"dispense", string(c.Message), v.Items[place].ID}, pack.name...)...)
					entries = append(entries, included(id, pack.applyTo(v.dispense(id, place, moved.To, step.To, performer))))
					by[c.Message] = append(by[c.Message], fhir.Object("resource", reference(id)))
				}
			}
		}
	}
	if len(entries) > 0 {
		role := included(performer, organisationRole(performer, v.issue.Dispenser.Organisation))
		entries = append([]fhir.Entry{role}, entries...)
	}
	return entries, by
}

func (v *clinicalView) dispense(id string, place int, status prescriptions.ItemStatus, becomes prescriptions.Status, performer string) *fhir.Value {
	state, sent := v.issue.Items[place], v.sent(place)
	d := fhir.Object("resourceType", "MedicationDispense", "id", nonEmpty(id),
		"identifier", list(identified(itemNumberSystem, v.Items[place].ID)),
		"subject", reference(v.patient), "status", "in-progress",
		"performer", list(fhir.Object("actor", reference(performer))),
		"type", fhir.Object("coding", list(itemStatus(status))),
		"authorizingPrescription", list(reference(v.itemID(place))),
		"medicationCodeableConcept", medication(v.Items[place].Medication),
		"quantity", at(sent, "dispenseRequest", "quantity"), "dosageInstruction", sent.Get("dosageInstruction"),
		"extension", list(extend(extBusinessStatus, "valueCoding", coding(businessStatusSystem, becomes.Code(), becomes.Display()))))
	if status == prescriptions.ItemNotDispensed && state.Reason != "" {
		d.Set("statusReasonCodeableConcept", concept(dispenseReasonSystem, state.Reason, nonDispensingReasons[state.Reason]))
	}
	return d
}

func (v *clinicalView) groupID() string {
	return NameUUID("group", string(v.ID), strconv.Itoa(v.number))
}

// action returns an action with the given children. FHIR requires a resource in an action without children (rqg-1), so
// such an action refers to the group itself.
func (v *clinicalView) action(of []*fhir.Value, members ...any) *fhir.Value {
	action := fhir.Object(members...)
	if len(of) > 0 {
		action.Set("action", fhir.NewArray(of...))
	} else {
		action.Set("resource", reference(v.groupID()))
	}
	return action
}

// titles holds the title of each event in the history.
var titles = map[prescriptions.Event]string{
	prescriptions.EventOrder: "Prescription upload successful", prescriptions.EventRelease: "Release Request successful",
	prescriptions.EventNotify: "Dispense notification successful", prescriptions.EventAmend: "Dispense amendment successful",
	prescriptions.EventClaim: "Dispense claim successful", prescriptions.EventAmendClaim: "Dispense claim amendment successful",
	prescriptions.EventReturn: "Dispense return successful", prescriptions.EventWithdraw: "Dispense withdrawal successful",
	prescriptions.EventExpire: "Prescription expired", prescriptions.EventNoClaim: "Prescription not claimed for",
	prescriptions.EventStart: "Prescription start date reached", prescriptions.EventCurrent: "Prescription issue became current",
	prescriptions.EventDeath: "Prescription cancelled after the patient's death",
}

func (v *clinicalView) history(dispensed map[prescriptions.MessageID][]*fhir.Value) (actions []*fhir.Value) {
	for _, c := range v.Changes {
		status, concerned := v.statusAfter(c)
		title := titles[c.Event]
		if c.Event == prescriptions.EventCancel {
			title = cancelTexts[c.CancelCode].display
		}
		if !concerned || title == "" {
			continue
		}
		codes := []*fhir.Value{concept(businessStatusSystem, status.Code(), status.Display())}
		if refs := dispensed[c.Message]; len(refs) > 0 {
			codes = append(codes, concept(uuidSystem, string(c.Message), ""))
		}
		var participants []*fhir.Value
		if who := identifiedBy(organisationCode, c.By.Organisation, ""); who != nil {
			participants = append(participants, fhir.Object("extension", list(extend(participantReference, "valueReference", who))))
		}
		actions = append(actions, v.action(dispensed[c.Message], "title", nonEmpty(title), "timingDateTime", instant(c.At),
			"code", list(codes...), "participant", list(participants...)))
	}
	return actions
}

// statusAfter returns the issue's status after a change, and whether the change concerned the issue. A cancellation without
// steps concerns the issue that it names.
func (v *clinicalView) statusAfter(c prescriptions.Change) (s prescriptions.Status, concerned bool) {
	for _, step := range c.Steps {
		if step.Issue+1 == v.number {
			s, concerned = step.To, true
		}
	}
	if !concerned && c.Issue == v.number && c.CancelCode != prescriptions.NoCancelCode {
		return v.statusAt(c.Sequence), true
	}
	return s, concerned
}

// statusAt returns the issue's status after the change with the given sequence number.
func (v *clinicalView) statusAt(sequence int) (s prescriptions.Status) {
	for _, c := range v.Changes {
		if c.Sequence > sequence {
			break
		}
		for _, step := range c.Steps {
			if step.Issue+1 == v.number {
				s = step.To
			}
		}
	}
	return s
}
