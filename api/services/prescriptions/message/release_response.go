package message

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// ReleaseResponse returns the response to a release, with one Bundle for the released orders and one for those with invalid
// signatures. It uses the times and statuses of the release, so a retry gets the same response. Only the previous
// supplies are always current.
func ReleaseResponse(response string, results []prescriptions.Result) []byte {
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

// signatureOutcome returns the OperationOutcome for an order with an invalid signature.
func signatureOutcome(id, order string, at time.Time) *fhir.Value {
	issue := fhir.Object("severity", "error", "code", "invalid",
		"details", fhir.Object("coding", list(coding(spineSystem, "INVALID_VALUE", "Signature is invalid."))),
		"diagnostics", "Signature is invalid.",
		"expression", list(fhir.NewString("Provenance.signature.data")))
	return fhir.Object("resourceType", "OperationOutcome", "id", nonEmpty(id), "meta", fhir.Object("lastUpdated", instant(at)),
		"extension", list(extend(extSupportingOrder, "valueReference", fhir.Object("identifier", identified(uuidSystem, order)))),
		"issue", list(issue))
}

// releasedOrder returns the original order with the item statuses and, for repeat dispensing, the issue number.
func releasedOrder(id string, r *prescriptions.Result) *fhir.Value {
	order := parseStored(r.Body)
	if order == nil {
		order = fhir.Object("resourceType", "Bundle", "type", "message")
	}
	order.Set("id", fhir.NewString(id))
	if sent := instant(r.At); sent != nil && order.Get("timestamp") == nil {
		order.Set("timestamp", sent)
	}
	b := &Bundle{root: order}
	for _, request := range b.resources("MedicationRequest") {
		number := strings.ToUpper(identifier(request, itemNumberSystem))
		k := slices.IndexFunc(r.Prescription.Items, func(item prescriptions.Item) bool { return item.ID == number })
		if k >= 0 && k < len(r.Items) {
			request.Set("status", fhir.NewString(r.Items[k].RequestStatus()))
			addExtension(request, releasedStatus(r.Items[k], r.Prescription.SuppliedBefore(r.Issue, k)))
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

// releasedStatus returns the extension with an item's status and, unless it is zero, the time of its previous supply.
func releasedStatus(status prescriptions.ItemStatus, supplied time.Time) *fhir.Value {
	parts := list(extend("dispenseStatus", "valueCoding", coding(dispenseTypeSystem, status.Code(), status.Display())))
	if !supplied.IsZero() {
		parts.Items = append(parts.Items, extend("dateLastDispensed", "valueDateTime", dateTime(supplied)))
	}
	return extend(extDispensing, "extension", parts)
}

// addExtension appends an extension, and removes any other with the same URL.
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

// HeldResponse returns the error response for a prescription that another pharmacy has. It contains that pharmacy's
// Organization, which an fhir.Issue cannot express.
func HeldResponse(holder prescriptions.Holder, now time.Time) fhir.Response {
	issue := refusals[prescriptions.AnotherDispenser]
	owner := parseStored(holder.Owner)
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
	return fhir.Response{Status: statusBadRequest, Body: body.JSON(), ContentType: ContentType}
}
