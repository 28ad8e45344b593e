package message

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// cancelWords holds the display text and the MedicationRequest.status for each response code.
var cancelWords = map[prescriptions.Answer]struct{ display, status string }{
	prescriptions.AnswerCancelled:   {"Prescription/item was cancelled", "cancelled"},
	prescriptions.AnswerMarked:      {"Prescription/item was not cancelled. With dispenser. Marked for cancellation", "active"},
	prescriptions.AnswerActive:      {"Prescription/item was not cancelled. With dispenser active. Marked for cancellation", "active"},
	prescriptions.AnswerDispensed:   {"Prescription/item was not cancelled. Prescription has been dispensed", "completed"},
	prescriptions.AnswerExpired:     {"Prescription item was not cancelled. Prescription has expired", "stopped"},
	prescriptions.AnswerAlready:     {"Prescription/item had already been cancelled", "cancelled"},
	prescriptions.AnswerOther:       {"Prescription/item cancellation requested by another prescriber", "active"},
	prescriptions.AnswerNotDispense: {"Prescription/item was not cancelled. Prescription has been not dispensed", "stopped"},
}

// Cancelled returns the response to a cancellation. Its status is 400 unless the item was cancelled.
func Cancelled(c prescriptions.Cancel, r prescriptions.Result, now time.Time) (fhir.Answer, error) {
	if r.Answer == prescriptions.AnswerUnknown {
		return fhir.Answer{}, NothingToCancel()
	}
	if !r.At.IsZero() { // a retry gets the original time
		now = r.At
	}
	status := statusBadRequest
	if r.Answer == prescriptions.AnswerCancelled {
		status = statusOK
	}
	return fhir.Answer{Status: status, Body: cancelBundle(c, r, now).JSON(), ContentType: ContentType}, nil
}

// LaterWorkflow is the mailbox workflow that reports that a pending cancellation has taken effect.
const LaterWorkflow = "EPS_CANCEL_RESPONSE"

// maxLater keeps that message within the 64 KiB limit of a notification.
const maxLater = 48 << 10

// CancelledLater returns the R-0001 response for a pending cancellation that has taken effect. If that would exceed
// maxLater, it omits the resources of the original request.
func CancelledLater(c prescriptions.Cancel, r prescriptions.Result) []byte {
	body := cancelBundle(c, r, r.At).JSON()
	if len(body) > maxLater {
		c.Body = nil
		body = cancelBundle(c, r, r.At).JSON()
	}
	return body
}

// cancelBundle builds the response message, which repeats the request's resources.
func cancelBundle(c prescriptions.Cancel, r prescriptions.Result, now time.Time) *fhir.Value {
	request := stored(c.Body)
	if request == nil {
		request = fhir.Object()
	}
	asked := &Bundle{root: request}
	id := NameUUID("cancelled", string(c.Message), r.Answer.Code())
	item := NameUUID("item", id)
	sender := text(asked.resource("MessageHeader"), "sender", "identifier", "value")
	if sender == "" {
		sender = c.By.Organisation
	}
	header := fhir.Object("resourceType", "MessageHeader",
		"extension", list(extend(extMessageID, "valueIdentifier", identified(uuidSystem, id))),
		"eventCoding", coding(codeSystems+"message-event", "prescription-order-response", "Prescription Order Response"),
		"destination", list(fhir.Object("endpoint", nonEmpty("urn:nhs-uk:addressing:ods:"+sender), "receiver", identifiedBy(organisationCode, sender, ""))),
		"sender", identifiedBy(organisationCode, "X2601", "NHS Digital Spine"),
		"source", fhir.Object("name", "NHS Spine", "endpoint", "https://directory.spineservices.nhs.uk/STU3/Organization/X2601"),
		"response", fhir.Object("identifier", nonEmpty(string(c.Message)), "code", "ok"),
		"focus", list(reference(item)))
	entries := []*fhir.Value{entry(NameUUID("header", id), header), entry(item, cancelledItem(asked, c, r, now))}
	for _, e := range request.Get("entry").List() {
		switch kind(e.Get("resource")) {
		case "Patient", "Practitioner", "PractitionerRole", "Organization", "HealthcareService", "Location":
			entries = append(entries, e)
		}
	}
	if r.Answer == prescriptions.AnswerMarked {
		entries = append(entries, holderEntries(r.Holder)...)
	}
	return fhir.Object("resourceType", "Bundle", "id", nonEmpty(id), "identifier", identified(uuidSystem, id),
		"type", "message", "timestamp", instant(now), "entry", list(entries...))
}

// cancelledItem returns the request's MedicationRequest with the outcome added.
func cancelledItem(asked *Bundle, c prescriptions.Cancel, r prescriptions.Result, now time.Time) *fhir.Value {
	request := asked.resource("MedicationRequest")
	if request == nil {
		request = fhir.Object("resourceType", "MedicationRequest", "identifier", list(identified(itemNumberSystem, c.Item)))
	}
	words := cancelWords[r.Answer]
	request.Set("status", fhir.NewString(words.status))
	history := extend(extStatusHistory, "extension", list(
		extend("status", "valueCoding", coding(statusCodes, r.Answer.Code(), words.display)),
		extend("statusDate", "valueDateTime", instant(now))))
	addExtension(request, history)
	if all := request.Get("extension").Items; len(all) > 1 { // clients expect it first
		request.Set("extension", fhir.NewArray(append([]*fhir.Value{history}, all[:len(all)-1]...)...))
	}
	if r.Answer == prescriptions.AnswerMarked {
		dispense := request.Get("dispenseRequest")
		if dispense == nil {
			dispense = fhir.Object()
			request.Set("dispenseRequest", dispense)
		}
		dispense.Set("performer", fhir.Object(
			"extension", list(extend(extDispensingPerformer, "valueReference", reference(holderRole(r.Holder)))),
			"identifier", identified(organisationCode, r.Holder.Organisation), "display", nonEmpty(r.Holder.OrganisationName)))
	}
	return request
}

func holderRole(h prescriptions.Holder) string {
	return NameUUID("agent", h.Organisation, h.Role, h.User)
}

// holderEntries returns the PractitionerRole and Organization of the dispenser.
func holderEntries(h prescriptions.Holder) []*fhir.Value {
	organisation := stored(h.Owner)
	if organisation == nil {
		organisation = fhir.Object("resourceType", "Organization", "identifier", list(identified(organisationCode, h.Organisation)), "name", nonEmpty(h.OrganisationName))
	}
	role := stored(h.Agent)
	if role == nil {
		role = fhir.Object("resourceType", "PractitionerRole", "identifier", list(identified(roleSystem, h.Role)))
	}
	place := NameUUID("owner", h.Organisation)
	role.Set("organization", reference(place))
	return []*fhir.Value{entry(holderRole(h), role), entry(place, organisation)}
}
