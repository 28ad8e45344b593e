package message

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// cancelTexts holds the display text and the MedicationRequest.status for each response code.
var cancelTexts = map[prescriptions.CancelCode]struct{ display, status string }{
	prescriptions.CodeCancelled:        {"Prescription/item was cancelled", "cancelled"},
	prescriptions.CodeMarked:           {"Prescription/item was not cancelled. With dispenser. Marked for cancellation", "active"},
	prescriptions.CodeActive:           {"Prescription/item was not cancelled. With dispenser active. Marked for cancellation", "active"},
	prescriptions.CodeDispensed:        {"Prescription/item was not cancelled. Prescription has been dispensed", "completed"},
	prescriptions.CodeExpired:          {"Prescription item was not cancelled. Prescription has expired", "stopped"},
	prescriptions.CodeAlreadyCancelled: {"Prescription/item had already been cancelled", "cancelled"},
	prescriptions.CodeOtherPrescriber:  {"Prescription/item cancellation requested by another prescriber", "active"},
	prescriptions.CodeNotDispensed:     {"Prescription/item was not cancelled. Prescription has been not dispensed", "stopped"},
}

// CancelResponse returns the response to a cancellation. Its status is 400 unless the item was cancelled.
func CancelResponse(c prescriptions.Cancel, r prescriptions.Result, now time.Time) (fhir.Response, error) {
	if r.CancelCode == prescriptions.CodeUnknown {
		return fhir.Response{}, NothingToCancel()
	}
	if !r.At.IsZero() { // a retry gets the original time
		now = r.At
	}
	status := statusBadRequest
	if r.CancelCode == prescriptions.CodeCancelled {
		status = statusOK
	}
	return fhir.Response{Status: status, Body: cancelBundle(c, r, now).JSON(), ContentType: ContentType}, nil
}

// CancelResponseWorkflow is the mailbox workflow that reports that a pending cancellation has taken effect.
const CancelResponseWorkflow = "EPS_CANCEL_RESPONSE"

// maxLater keeps that message within the 64 KiB limit of a notification.
const maxLater = 48 << 10

// DeferredCancelResponse returns the R-0001 response for a pending cancellation that has taken effect. If that would exceed
// maxLater, it omits the resources of the original request.
func DeferredCancelResponse(c prescriptions.Cancel, r prescriptions.Result) []byte {
	body := cancelBundle(c, r, r.At).JSON()
	if len(body) > maxLater {
		c.Body = nil
		body = cancelBundle(c, r, r.At).JSON()
	}
	return body
}

// cancelBundle builds the response message, which repeats the request's resources.
func cancelBundle(c prescriptions.Cancel, r prescriptions.Result, now time.Time) *fhir.Value {
	request := parseStored(c.Body)
	if request == nil {
		request = fhir.Object()
	}
	asked := &Bundle{root: request}
	id := NameUUID("cancelled", string(c.Message), r.CancelCode.Code())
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
	if r.CancelCode == prescriptions.CodeMarked {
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
	words := cancelTexts[r.CancelCode]
	request.Set("status", fhir.NewString(words.status))
	history := extend(extStatusHistory, "extension", list(
		extend("status", "valueCoding", coding(statusCodes, r.CancelCode.Code(), words.display)),
		extend("statusDate", "valueDateTime", instant(now))))
	addExtension(request, history)
	if all := request.Get("extension").Items; len(all) > 1 { // clients expect it first
		request.Set("extension", fhir.NewArray(append([]*fhir.Value{history}, all[:len(all)-1]...)...))
	}
	if r.CancelCode == prescriptions.CodeMarked {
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
	organisation := parseStored(h.Owner)
	if organisation == nil {
		organisation = fhir.Object("resourceType", "Organization", "identifier", list(identified(organisationCode, h.Organisation)), "name", nonEmpty(h.OrganisationName))
	}
	role := parseStored(h.Agent)
	if role == nil {
		role = fhir.Object("resourceType", "PractitionerRole", "identifier", list(identified(roleSystem, h.Role)))
	}
	place := NameUUID("owner", h.Organisation)
	role.Set("organization", reference(place))
	return []*fhir.Value{entry(holderRole(h), role), entry(place, organisation)}
}
