package message

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// Released is the answer to a release: Parameters with what was given out and what was
// not because its signature fails. It is dated as of when the last of them was given, and
// says what the items were then: it is the same whenever the release comes again.
func Released(response string, results []prescriptions.Result) []byte {
	var at time.Time
	var passed, failed []fhir.Entry
	passes, failures := 0, 0
	for i := range results {
		r := &results[i]
		if r.At.After(at) {
			at = r.At
		}
		id := NameUUID("released", response, string(r.Prescription.ID))
		order := releasedOrder(id, r)
		if !r.Failed {
			passed = append(passed, matched(id, order))
			passes++
			continue
		}
		outcomeID := NameUUID("refused", response, string(r.Prescription.ID))
		failed = append(failed, matched(outcomeID, signatureOutcome(outcomeID, id, r.At)), matched(id, order))
		failures++
	}
	return slices.Concat(fhir.AppendString([]byte(`{"resourceType":"Parameters","id":`), response),
		[]byte(`,"parameter":[{"name":"passedPrescriptions","resource":`),
		searchset(NameUUID("passed", response), at, passes, passed),
		[]byte(`},{"name":"failedPrescriptions","resource":`),
		searchset(NameUUID("failed", response), at, failures, failed),
		[]byte(`}]}`))
}

// signatureOutcome says why an order was not given out.
func signatureOutcome(id, order string, at time.Time) *fhir.Value {
	issue := fhir.Object("severity", "error", "code", "invalid",
		"details", fhir.Object("coding", list(coding(spineSystem, "INVALID_VALUE", "Signature is invalid."))),
		"diagnostics", "Signature is invalid.",
		"expression", list(fhir.NewString("Provenance.signature.data")))
	return fhir.Object("resourceType", "OperationOutcome", "id", nonEmpty(id), "meta", fhir.Object("lastUpdated", instant(at)),
		"extension", list(extend(extSupportingOrder, "valueReference", fhir.Object("identifier", identified(uuidSystem, order)))),
		"issue", list(issue))
}

// releasedOrder is the order as it was sent, with what has become of its items and, of
// repeat dispensing, which issue it is.
func releasedOrder(id string, r *prescriptions.Result) *fhir.Value {
	order := stored(r.Body)
	if order == nil {
		order = fhir.Object("resourceType", "Bundle", "type", "message")
	}
	order.Set("id", fhir.NewString(id))
	if sent := instant(r.At); sent != nil && order.Get("timestamp") == nil {
		order.Set("timestamp", sent)
	}
	items := map[string]prescriptions.ItemStatus{}
	for i, status := range r.Items {
		items[r.Prescription.Items[i].ID] = status
	}
	b := &Bundle{root: order}
	for _, request := range b.resources("MedicationRequest") {
		status := items[strings.ToUpper(identifier(request, itemNumberSystem))]
		if status != prescriptions.NoItemStatus {
			request.Set("status", fhir.NewString(status.RequestStatus()))
			addExtension(request, extend(extDispensing, "extension", list(
				extend("dispenseStatus", "valueCoding", coding(dispenseTypeSystem, status.Code(), status.Display())))))
		}
		if r.Prescription.Course != prescriptions.RepeatDispensing {
			continue
		}
		request.Set("intent", fhir.NewString("reflex-order"))
		request.Set("basedOn", fhir.NewArray(fhir.Object(
			"extension", list(repeatInformation(r.Prescription.Total()-1, r.Issue-1)),
			"identifier", identified(itemNumberSystem, identifier(request, itemNumberSystem)))))
	}
	if header := b.resource("MessageHeader"); header != nil {
		header.Set("destination", fhir.NewArray(fhir.Object(
			"endpoint", nonEmpty("urn:nhs-uk:addressing:ods:"+r.Holder.Organisation),
			"receiver", identifiedBy(organisationCode, r.Holder.Organisation, r.Holder.OrganisationName))))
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
		owner = fhir.Object("resourceType", "Organization", "identifier", list(identified(organisationCode, holder.Organisation)), "name", nonEmpty(holder.OrganisationName))
	}
	id := NameUUID("holder", holder.Organisation)
	owner.Set("id", fhir.NewString(id))
	body := fhir.Object("resourceType", "OperationOutcome", "meta", fhir.Object("lastUpdated", instant(now)),
		"contained", list(owner),
		"extension", list(extend(extSupportingInfo, "valueReference", fhir.Object("reference", nonEmpty("#"+id)))),
		"issue", list(fhir.Object("severity", nonEmpty(issue.Severity), "code", nonEmpty(issue.Type),
			"details", fhir.Object("coding", list(coding(issue.Coding.System, issue.Coding.Code, issue.Coding.Display))))))
	return fhir.Answer{Status: statusBadRequest, Body: body.JSON(), ContentType: ContentType}
}
