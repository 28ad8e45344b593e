package message

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/services/prescriptions"
)

const (
	patientHistoryURL   = "https://fhir.nhs.uk/StructureDefinition/Extension-DM-PrescriptionStatusHistory"
	patientStatusSystem = "https://fhir.nhs.uk/CodeSystem/task-businessStatus-nppt"
	// finalShownAsActive is how long an item with a final status stays active in a patient's view.
	finalShownAsActive = 7 * 24 * time.Hour
)

// patientStatuses has the statuses of the items that patients see. Expired items are not among them.
var patientStatuses = map[prescriptions.ItemStatus]struct {
	code  string
	final bool
}{
	prescriptions.ItemToBeDispensed: {"Prescriber Approved", false},
	prescriptions.ItemWithDispenser: {"With Pharmacy", false},
	prescriptions.ItemPartial:       {"With Pharmacy - Preparing Remainder", false},
	prescriptions.ItemOwing:         {"With Pharmacy - Preparing Remainder", false},
	prescriptions.ItemDispensed:     {"Collected", true},
	prescriptions.ItemNotDispensed:  {"Not Dispensed", true},
	prescriptions.ItemCancelled:     {"Prescriber Cancelled", true},
}

func itemShownToPatient(item prescriptions.ItemState) bool {
	return patientStatuses[item.Status].code != ""
}

// ShownToPatient reports whether a prescription appears in its patient's own list.
func ShownToPatient(p *prescriptions.Prescription) bool {
	return p.Course != prescriptions.RepeatDispensing && slices.ContainsFunc(p.CurrentIssue().Items, itemShownToPatient)
}

// PatientView holds what a patient sees of one prescription.
type PatientView struct {
	*prescriptions.Prescription
	// Order is the original order.
	Order []byte
	// Pharmacy is an ODS code, or "" to show no pharmacy. Its details come from Owner, the Organization of the release,
	// and otherwise from Listed.
	Pharmacy string
	Owner    []byte
	Listed   directory.Organisation
	// Updates has the pharmacy's status update that is in effect for each item. A zero value stands for none.
	Updates [prescriptions.MaxItems]prescriptions.ItemUpdate
}

// PatientBundle returns a patient's list of prescriptions. n is the patient's surviving NHS number.
func PatientBundle(views []PatientView, n fhir.Number, id string, now time.Time) []byte {
	bundle := fhir.Bundle{ID: id, Meta: fhir.Object("lastUpdated", instant(now)), Total: len(views), KeepEmptyEntry: true}
	for _, v := range views {
		bundle.Entries = append(bundle.Entries, matched(v.id("collection"), v.collection(n, now)))
	}
	return bundle.JSON()
}

func (v PatientView) id(part string) string { return NameUUID("patient view", part, string(v.ID)) }

// collection returns the Bundle with the prescription's items, its prescriber and its pharmacy.
func (v PatientView) collection(n fhir.Number, now time.Time) *fhir.Value {
	order, _ := bundleOf(parseStored(v.Order)) // the order was parsed before it was stored
	requests := order.resources("MedicationRequest")
	var entries []*fhir.Value
	for k, item := range v.Items {
		i := slices.IndexFunc(requests, func(r *fhir.Value) bool {
			return strings.EqualFold(identifier(r, itemNumberSystem), item.ID)
		})
		if i >= 0 && itemShownToPatient(v.CurrentIssue().Items[k]) {
			entries = append(entries, entry(strings.ToLower(item.ID), v.item(k, requests[i], n, now)))
		}
	}
	add := func(part, kind string, fields ...any) {
		resource := fhir.Object(append([]any{"resourceType", kind, "id", v.id(part)}, fields...)...)
		entries = append(entries, entry(v.id(part), resource))
	}
	first := order.resource("MedicationRequest")
	role := order.resolve(first.Get("requester"), first)
	practitioner, practice := order.resolve(role.Get("practitioner"), role), order.resolve(role.Get("organization"), role)
	add("role", "PractitionerRole", "practitioner", reference(v.id("prescriber")), "organization", reference(v.id("practice")))
	add("prescriber", "Practitioner", "name", practitioner.Get("name"))
	add("practice", "Organization",
		"identifier", cmp.Or(list(practice.Get("identifier").List()...), list(practice.Get("identifier"))),
		"name", practice.Get("name"), "telecom", practice.Get("telecom"), "address", practice.Get("address"))
	if v.Pharmacy != "" {
		add("pharmacy", "Organization", v.pharmacyFields()...)
	}
	return fhir.Object("resourceType", "Bundle", "id", v.id("collection"), "type", "collection", "entry", list(entries...))
}

// item returns the MedicationRequest of the k-th item, given the one that was ordered.
func (v PatientView) item(k int, sent *fhir.Value, n fhir.Number, now time.Time) *fhir.Value {
	item, progress := v.Items[k], v.progress(k)
	status := "active"
	if progress.Terminal && now.Sub(progress.At) > finalShownAsActive {
		status = "completed"
	}
	start := cmp.Or(at(sent, "dispenseRequest", "validityPeriod", "start"), date(v.Start), date(v.Written))
	dispense := fhir.Object("validityPeriod", fhir.Object("start", start), "quantity", at(sent, "dispenseRequest", "quantity"))
	if v.Pharmacy != "" {
		dispense.Set("performer", reference(v.id("pharmacy")))
	}
	medicine := cmp.Or(sent.Get("medicationCodeableConcept"), concept("http://snomed.info/sct", item.Code, item.Medication))
	return fhir.Object("resourceType", "MedicationRequest", "id", strings.ToLower(item.ID),
		"extension", list(extend(patientHistoryURL, "extension", list(
			extend("status", "valueCoding", coding(patientStatusSystem, progress.Status, "")),
			extend("statusDate", "valueDateTime", instant(progress.At))))),
		"status", status, "intent", cmp.Or(sent.Get("intent").Str(), "order"), "medicationCodeableConcept", medicine,
		"subject", identifiedBy(nhsNumberSystem, string(n), ""), "requester", reference(v.id("role")),
		"groupIdentifier", identified(orderNumberSystem, v.ID.String()),
		"courseOfTherapyType", fhir.Object("coding", list(courseOf(v.Course))),
		"dispenseRequest", dispense, "substitution", sent.Get("substitution"))
}

// progress returns the status that the patient sees for the k-th item. The pharmacy's update takes precedence, except
// over the prescriber's own decisions.
func (v PatientView) progress(k int) prescriptions.ItemUpdate {
	status := v.CurrentIssue().Items[k].Status
	byPrescriber := status == prescriptions.ItemToBeDispensed || status == prescriptions.ItemCancelled
	if !byPrescriber && v.Updates[k].Status != "" {
		return v.Updates[k]
	}
	shown := patientStatuses[status]
	return prescriptions.ItemUpdate{Status: shown.code, Terminal: shown.final, At: v.statusSince(k)}
}

// statusSince returns when the k-th item got its status.
func (v PatientView) statusSince(k int) time.Time {
	for _, change := range slices.Backward(v.Changes) {
		for _, step := range change.Steps {
			if step.Issue == v.Current && k < len(step.Items) && step.Items[k].From != step.Items[k].To {
				return change.At
			}
		}
	}
	return v.Written
}

// pharmacyFields returns the fields of the pharmacy's Organization.
func (v PatientView) pharmacyFields() []any {
	owner, listed := parseStored(v.Owner), v.Listed
	telecom, addresses := owner.Get("telecom").List(), owner.Get("address").List()
	if len(telecom) == 0 && listed.Telephone != "" {
		telecom = append(telecom, fhir.Object("system", "phone", "use", "work", "value", listed.Telephone))
	}
	address := fhir.Object("line", list(nonEmpty(listed.Lines[0]), nonEmpty(listed.Lines[1]), nonEmpty(listed.Lines[2])),
		"city", nonEmpty(listed.Town), "district", nonEmpty(listed.County), "postalCode", nonEmpty(listed.Postcode))
	if len(addresses) == 0 && len(address.Properties) > 0 {
		addresses = append(addresses, address)
	}
	for _, a := range addresses {
		var parts []string
		for _, part := range append(slices.Clone(a.Get("line").List()), a.Get("city"), a.Get("district"), a.Get("postalCode")) {
			if part.Str() != "" {
				parts = append(parts, part.Str())
			}
		}
		if parts != nil {
			a.Set("text", fhir.NewString(strings.Join(parts, ", ")))
		}
	}
	return []any{"identifier", list(identified(organisationCode, v.Pharmacy)),
		"name", cmp.Or(owner.Get("name"), nonEmpty(listed.Name)), "telecom", list(telecom...), "address", list(addresses...)}
}
