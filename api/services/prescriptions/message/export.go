package message

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
	"vertebra/storage/record"
)

// ExportSpec declares that exports have a MedicationRequest for each item of a prescription, and a MedicationDispense for
// each item and issue that was handed over.
func ExportSpec() service.ExportSpec {
	return service.ExportSpec{Table: record.Prescriptions, Types: []string{"MedicationRequest", "MedicationDispense"},
		Resources: exportedResources}
}

// exportedResources returns the resources of a prescription, without their bodies once it is deleted. An incremental
// export must report the deletion then, because the purge leaves no record to report.
func exportedResources(r record.Reader, rec record.Record) ([]service.Resource, error) {
	p, ordered, err := prescriptions.DecodeRecord(rec)
	if !ordered {
		return nil, err
	}
	all, err := currentResources(r, p)
	if !p.Deleted.IsZero() {
		for i := range all {
			all[i].Body = nil
		}
	}
	return all, err
}

// RecordPart returns the same resources for the whole record, until the prescription is purged. As of a past time it
// has only the items, with the statuses that the log gives.
func RecordPart(operation string) service.RecordPart {
	part := ExportSpec().RecordPart(operation, "MedicationRequest")
	part.Read = func(_ context.Context, q service.RecordQuery, found func(service.Resource) error) error {
		spec := ExportSpec()
		spec.Resources = func(r record.Reader, rec record.Record) ([]service.Resource, error) {
			p, ordered, err := prescriptions.DecodeRecord(rec)
			switch {
			case !ordered:
				return nil, err
			case q.At.IsZero():
				return currentResources(r, p)
			}
			return exportedItems(r, p, p.ItemStatusesAt(q.At))
		}
		for _, view := range q.Views {
			if err := q.Scan(spec, view.Current, view.Number, found); err != nil {
				return err
			}
		}
		return nil
	}
	return part
}

// currentResources returns the resources of a prescription. A dispense that was withdrawn has no body.
func currentResources(r record.Reader, p *prescriptions.Prescription) ([]service.Resource, error) {
	statuses := make([]prescriptions.ItemStatus, len(p.Items))
	for k := range min(len(statuses), len(p.CurrentIssue().Items)) {
		statuses[k] = p.CurrentIssue().Items[k].Status
	}
	all, err := exportedItems(r, p, statuses)
	if err != nil {
		return nil, err
	}
	for place := range p.Issues {
		dispenses, err := exportedDispenses(r, p, place)
		if err != nil {
			return nil, err
		}
		all = append(all, dispenses...)
	}
	return all, nil
}

// exportedItems returns a MedicationRequest for each of the statuses, which are in the order of the items.
func exportedItems(r record.Reader, p *prescriptions.Prescription,
	statuses []prescriptions.ItemStatus) ([]service.Resource, error) {
	body, err := p.OrderBody(r)
	if err != nil {
		return nil, err
	}
	order, _ := ReadBundle(body) // a missing order has no items
	var all []service.Resource
	for k, status := range statuses {
		item, id := p.Items[k], exportedItemID(p, k)
		sent := order.orderedItem(item.ID)
		request := fhir.Object("resourceType", "MedicationRequest", "id", id,
			"identifier", list(identified(itemNumberSystem, strings.ToLower(item.ID))),
			"status", cmp.Or(status.RequestStatus(), "unknown"), "intent", "order",
			"medicationCodeableConcept", exportedMedicine(item), "subject", exportedSubject(p),
			"authoredOn", instant(p.Written), "requester", exportedOrganisation(p.Prescriber),
			"groupIdentifier", identified(orderNumberSystem, p.ID.String()),
			"courseOfTherapyType", fhir.Object("coding", list(courseOf(p.Course))),
			"dosageInstruction", project(fullDosage, sent.Get("dosageInstruction")),
			"dispenseRequest", project(fullSupply, sent.Get("dispenseRequest")))
		all = append(all, service.Resource{Type: "MedicationRequest", ID: id, Body: request.JSON()})
	}
	return all, nil
}

// exportedDispenses returns a MedicationDispense for each item of an issue that was ever handed over.
func exportedDispenses(r record.Reader, p *prescriptions.Prescription, place int) ([]service.Resource, error) {
	issue := &p.Issues[place]
	supplied, err := suppliedPacks(r, p, issue)
	if err != nil {
		return nil, err
	}
	var all []service.Resource
	for k, item := range p.Items {
		inEffect := k < len(issue.Items) && !issue.Items[k].Dispensed.IsZero()
		if !inEffect && !wasHandedOver(p, place, k) {
			continue
		}
		id := NameUUID("dispense", string(p.ID), strconv.Itoa(k), strconv.Itoa(place))
		one := service.Resource{Type: "MedicationDispense", ID: id}
		if inEffect {
			var performer, directions *fhir.Value
			if actor := exportedOrganisation(issue.Dispenser); actor != nil {
				performer = list(fhir.Object("actor", actor))
			}
			for _, pack := range supplied[k] {
				directions = cmp.Or(pack.directions, directions)
			}
			state := issue.Items[k]
			one.Body = fhir.Object("resourceType", one.Type, "id", id, "status", "completed",
				"medicationCodeableConcept", exportedMedicine(item), "subject", exportedSubject(p),
				"authorizingPrescription", list(fhir.Object("reference", "MedicationRequest/"+exportedItemID(p, k))),
				"type", concept(dispenseTypeSystem, state.Status.Code(), state.Status.Display()),
				"whenHandedOver", instant(state.Dispensed), "performer", performer,
				"quantity", totalQuantity(supplied[k]), "dosageInstruction", project(fullDosage, directions)).JSON()
		}
		all = append(all, one)
	}
	return all, nil
}

// suppliedPacks returns, for each item, the packs that the notifications in effect for an issue have handed over.
func suppliedPacks(r record.Reader, p *prescriptions.Prescription, issue *prescriptions.Issue) ([][]pack, error) {
	supplied := make([][]pack, len(p.Items))
	for i, notification := range issue.Notifications {
		body, err := p.NotificationBody(r, notification.Message)
		if err != nil {
			return nil, err
		}
		lines := packsOf(body)
		for k, item := range p.Items {
			if issue.HandsOver(i, k) {
				supplied[k] = append(supplied[k], lines.of(item.ID)...)
			}
		}
	}
	return supplied, nil
}

func exportedItemID(p *prescriptions.Prescription, item int) string {
	return NameUUID("request", string(p.ID), strconv.Itoa(item))
}

func exportedMedicine(item prescriptions.Item) *fhir.Value {
	return concept("http://snomed.info/sct", item.Code, item.Medication)
}

func exportedSubject(p *prescriptions.Prescription) *fhir.Value {
	n := string(p.Person)
	return fhir.Object("reference", "Patient/"+n, "identifier", identified(nhsNumberSystem, n))
}

func exportedOrganisation(a prescriptions.Actor) *fhir.Value {
	return identifiedBy(organisationCode, a.Organisation, a.OrganisationName)
}

// wasHandedOver reports whether the log has a dispensing of the item, even a withdrawn one.
func wasHandedOver(p *prescriptions.Prescription, issue, item int) bool {
	return slices.ContainsFunc(p.Changes, func(c prescriptions.Change) bool {
		return slices.ContainsFunc(c.Steps, func(s prescriptions.Step) bool {
			return s.Issue == issue && item < len(s.Items) && (s.Items[item].To == prescriptions.ItemDispensed || s.Items[item].To == prescriptions.ItemPartial)
		})
	})
}
