package message

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// Released is the answer to a release: Parameters with what was given out and what was
// not because its signature fails. It is dated as of when the last of them was given, and
// says what the items were then: it is the same whenever the release comes again.
func Released(response string, results []prescriptions.Result) []byte {
	var at time.Time
	var passed, failed []*fhir.Value
	passes, failures := 0, 0
	for i := range results {
		r := &results[i]
		if r.At.After(at) {
			at = r.At
		}
		id := nameUUID("released", response, string(r.Prescription.ID))
		order := releasedOrder(id, r)
		if !r.Failed {
			passed = append(passed, matched(id, order))
			passes++
			continue
		}
		outcomeID := nameUUID("refused", response, string(r.Prescription.ID))
		failed = append(failed, matched(outcomeID, signatureOutcome(outcomeID, id, r.At)), matched(id, order))
		failures++
	}
	return object(str("resourceType", "Parameters"), str("id", response), list("parameter",
		object(str("name", "passedPrescriptions"), field("resource", searchset(nameUUID("passed", response), at, passes, passed))),
		object(str("name", "failedPrescriptions"), field("resource", searchset(nameUUID("failed", response), at, failures, failed))),
	)).JSON()
}

func matched(id string, resource *fhir.Value) *fhir.Value {
	return object(str("fullUrl", "urn:uuid:"+id), field("search", object(str("mode", "match"))), field("resource", resource))
}

// signatureOutcome says why an order was not given out.
func signatureOutcome(id, order string, at time.Time) *fhir.Value {
	issue := object(str("severity", "error"), str("code", "invalid"),
		field("details", object(list("coding", coding(spineSystem, "INVALID_VALUE", "Signature is invalid.")))),
		str("diagnostics", "Signature is invalid."),
		list("expression", fhir.NewString("Provenance.signature.data")))
	return object(str("resourceType", "OperationOutcome"), str("id", id), field("meta", object(when("lastUpdated", at))),
		list("extension", extend(extSupportingOrder, field("valueReference", object(field("identifier", identified(uuidSystem, order)))))),
		list("issue", issue))
}

// releasedOrder is the order as it was sent, with what has become of its items and, of
// repeat dispensing, which issue it is.
func releasedOrder(id string, r *prescriptions.Result) *fhir.Value {
	order := stored(r.Body)
	if order == nil {
		order = object(str("resourceType", "Bundle"), str("type", "message"))
	}
	order.Set("id", fhir.NewString(id))
	if sent := when("timestamp", r.At); sent.Value != nil && order.Get("timestamp") == nil {
		order.Set(sent.Name, sent.Value)
	}
	items := map[string]prescriptions.ItemStatus{}
	for i, status := range r.Items {
		items[r.Prescription.Items[i].ID] = status
	}
	b := &Bundle{root: order}
	for _, request := range b.resources("MedicationRequest") {
		status := items[upper(identifier(request, itemNumberSystem))]
		if status != prescriptions.NoItemStatus {
			request.Set("status", fhir.NewString(status.RequestStatus()))
			addExtension(request, extend(extDispensing, list("extension",
				extend("dispenseStatus", field("valueCoding", coding(dispenseTypeSystem, status.Code(), status.Display()))))))
		}
		if r.Prescription.Course != prescriptions.RepeatDispensing {
			continue
		}
		request.Set("intent", fhir.NewString("reflex-order"))
		request.Set("basedOn", fhir.NewArray(object(
			list("extension", repeatInformation(r.Prescription.Total()-1, r.Issue-1)),
			field("identifier", identified(itemNumberSystem, identifier(request, itemNumberSystem))))))
	}
	if header := b.resource("MessageHeader"); header != nil {
		header.Set("destination", fhir.NewArray(object(
			str("endpoint", "urn:nhs-uk:addressing:ods:"+r.Holder.Organisation),
			field("receiver", identifiedBy(organisationCode, r.Holder.Organisation, r.Holder.OrganisationName)))))
	}
	return order
}

// addExtension gives a resource an extension in place of one of the same URL.
func addExtension(v, e *fhir.Value) {
	url := e.Get("url").Str()
	extensions := fhir.NewArray()
	for _, old := range v.Get("extension").List() {
		if old.Get("url").Str() != url {
			extensions.Items = append(extensions.Items, old)
		}
	}
	extensions.Items = append(extensions.Items, e)
	v.Set("extension", extensions)
}

// Held is the refusal of what another pharmacy has: the OperationOutcome that says who
// that is. It has parts that no other refusal has.
func Held(holder prescriptions.Holder, now time.Time) fhir.Answer {
	issue := refusals[prescriptions.AnotherDispenser]
	owner := stored(holder.Owner)
	if owner == nil {
		owner = object(str("resourceType", "Organization"), list("identifier", identified(organisationCode, holder.Organisation)), str("name", holder.OrganisationName))
	}
	id := nameUUID("holder", holder.Organisation)
	owner.Set("id", fhir.NewString(id))
	body := object(str("resourceType", "OperationOutcome"), field("meta", object(when("lastUpdated", now))),
		list("contained", owner),
		list("extension", extend(extSupportingInfo, field("valueReference", object(str("reference", "#"+id))))),
		list("issue", object(str("severity", issue.Severity), str("code", issue.Type),
			field("details", object(list("coding", coding(issue.Coding.System, issue.Coding.Code, issue.Coding.Display)))))))
	return fhir.Answer{Status: statusBadRequest, Body: body.JSON(), ContentType: ContentType}
}
