package message

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
	"vertebra/storage/record"
)

// ExportSpec declares that exports have a MedicationRequest for each item of a prescription, and a MedicationDispense for
// each product of a supply.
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
	all, err := resourcesAt(r, p, time.Time{})
	if !p.Deleted.IsZero() {
		for i := range all {
			all[i].Body = nil
		}
	}
	return all, err
}

// RecordPart returns the same resources for the whole record, until the prescription is purged. As of a past time it
// has the items and the supplies that the log gives.
func RecordPart(operation string, now func() time.Time) service.RecordPart {
	part := ExportSpec().RecordPart(operation, "MedicationRequest")
	part.Read = func(_ context.Context, q service.RecordQuery, found func(service.Resource) error) error {
		spec := ExportSpec()
		spec.Resources = func(r record.Reader, rec record.Record) ([]service.Resource, error) {
			p, ordered, err := prescriptions.DecodeRecord(rec)
			if !ordered {
				return nil, err
			}
			p.CatchUp(now())
			return resourcesAt(r, p, q.At)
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

// resourcesAt returns the resources of a prescription at a past time, or at present if the time is zero.
func resourcesAt(r record.Reader, p *prescriptions.Prescription, at time.Time) ([]service.Resource, error) {
	if p.IsWithheld() {
		return nil, nil
	}
	body, err := p.OrderBody(r)
	if err != nil {
		return nil, err
	}
	order, _ := ReadBundle(body) // a missing order has no items
	all := exportedItems(p, order, at)
	for place, history := range p.DispensingAt(at) {
		dispenses, err := exportedDispenses(r, p, place, history)
		if err != nil {
			return nil, err
		}
		all = append(all, dispenses...)
	}
	source := sourceOf(p, order)
	for i := range all {
		all[i].Source = source
	}
	return all, nil
}

// sourceOf returns the order and the dispensers of a prescription. A dose may repeat their details.
func sourceOf(p *prescriptions.Prescription, order *Bundle) *fhir.Value {
	parts := []*fhir.Value{order.root}
	for i := range p.Issues {
		parts = append(parts, exportedOrganisation(p.Issues[i].Dispenser))
	}
	return list(parts...)
}

// exportedItems returns a MedicationRequest for each item, as of a time.
func exportedItems(p *prescriptions.Prescription, order *Bundle, at time.Time) []service.Resource {
	var all []service.Resource
	for k, status := range p.ItemStatusesAt(at) {
		item, id := p.Items[k], exportedItemID(p, k)
		sent := order.orderedItem(item.ID)
		request := fhir.Object("resourceType", "MedicationRequest", "id", id,
			"identifier", list(identified(itemNumberSystem, strings.ToLower(item.ID))),
			"status", cmp.Or(status.RequestStatus(), "unknown"), "intent", "order",
			"medicationCodeableConcept", exportedMedicine(item.Code, item.Medication), "subject", exportedSubject(p),
			"authoredOn", dateTime(p.Written), "requester", exportedOrganisation(p.Prescriber),
			"groupIdentifier", identified(orderNumberSystem, p.ID.String()),
			"courseOfTherapyType", fhir.Object("coding", list(courseOf(p.Course))),
			"note", project(noteTexts, sent.Get("note")),
			"dosageInstruction", project(fullDosage, sent.Get("dosageInstruction")),
			"dispenseRequest", project(fullSupply, sent.Get("dispenseRequest")))
		if flag := sent.Get("doNotPerform"); flag != nil && flag.Kind == fhir.KindBool && flag.Text == "true" {
			request.Set("doNotPerform", flag)
		}
		switch reason := p.CancelReasonAt(at, k); {
		case reason == "":
		case status.IsAtDispenser():
			pending := extend("lineItemPendingCancellation", "valueBoolean", true)
			request.Set("extension", list(extend(extPending, "extension", list(pending))))
		case status == prescriptions.ItemCancelled:
			request.Set("statusReason", concept(cancelReasonSystem, reason, cancelReasons[reason]))
		}
		all = append(all, service.Resource{Type: "MedicationRequest", ID: id, Body: request.JSON()})
	}
	return all
}

// supply is one handing over of an item.
type supply struct {
	status prescriptions.ItemStatus
	// products has the packs of each product. It is empty if the supply was withdrawn.
	products [][]pack
	at       time.Time
	pharmacy prescriptions.Actor
	// ids is the largest number of products that the supply has had, also before a withdrawal or an amendment.
	ids int
}

// exportedDispenses returns a MedicationDispense for each product of each supply in an issue. One that was withdrawn
// has no body. Its Kind is the code of the ordered medicine.
func exportedDispenses(r record.Reader, p *prescriptions.Prescription, place int,
	history []prescriptions.LoggedNotification) ([]service.Resource, error) {
	supplies, err := suppliesOf(r, p, &p.Issues[place], history)
	if err != nil {
		return nil, err
	}
	var all []service.Resource
	for k := range min(len(p.Items), prescriptions.MaxItems) {
		for n, s := range supplies[k] {
			for product := range s.ids {
				id := exportedSupplyID(p, k, place, n, product)
				one := service.Resource{Type: "MedicationDispense", ID: id, Kind: p.Items[k].Code}
				if product < len(s.products) {
					one.Body = exportedSupply(p, k, id, s, s.products[product])
				}
				all = append(all, one)
			}
		}
	}
	return all, nil
}

// exportedSupplyID returns the ID of a MedicationDispense from its indexes. The first supply and the first product have
// the IDs under which earlier releases exported their sums.
func exportedSupplyID(p *prescriptions.Prescription, item, issue, supply, product int) string {
	name := []string{"dispense", string(p.ID), strconv.Itoa(item), strconv.Itoa(issue)}
	if supply > 0 {
		name = append(name, strconv.Itoa(supply))
	}
	if product > 0 {
		name = append(name, "product", strconv.Itoa(product))
	}
	return NameUUID(name...)
}

// exportedSupply returns the MedicationDispense for the packs of one product in a supply of the k-th item.
func exportedSupply(p *prescriptions.Prescription, k int, id string, s supply, packs []pack) []byte {
	var performer, directions *fhir.Value
	if actor := exportedOrganisation(s.pharmacy); actor != nil {
		performer = list(fhir.Object("actor", actor))
	}
	for _, pack := range packs {
		directions = cmp.Or(pack.directions, directions)
	}
	return fhir.Object("resourceType", "MedicationDispense", "id", id, "status", "completed",
		"medicationCodeableConcept", packs[0].medicine(p.Items[k]), "subject", exportedSubject(p),
		"authorizingPrescription", list(fhir.Object("reference", "MedicationRequest/"+exportedItemID(p, k))),
		"type", concept(dispenseTypeSystem, s.status.Code(), s.status.Display()),
		"whenHandedOver", dateTime(s.at), "performer", performer,
		"quantity", totalQuantity(packs), "dosageInstruction", project(fullDosage, directions)).JSON()
}

// suppliesOf returns, for each item, the supplies in the notifications of an issue.
func suppliesOf(r record.Reader, p *prescriptions.Prescription, issue *prescriptions.Issue,
	notifications []prescriptions.LoggedNotification) (all [prescriptions.MaxItems][]supply, _ error) {
	// before has, by LoggedNotification.Place, the number of earlier supplies of each item.
	before := make([][prescriptions.MaxItems]int, len(notifications)+1)
	for _, n := range notifications {
		body, err := p.NotificationBody(r, n.Message)
		if err != nil {
			return all, err
		}
		lines, i := packsOf(body), n.Place
		before[i+1] = before[i]
		for k := range min(len(all), len(p.Items), len(n.Items)) {
			packs := lines.of(p.Items[k].ID)
			positive := slices.ContainsFunc(packs, func(one pack) bool { return isPositive(one.quantity) })
			if !n.Items[k].IsSupply(positive) {
				continue
			}
			before[i+1][k]++
			if before[i][k] == len(all[k]) {
				all[k] = append(all[k], supply{})
			}
			s, products := &all[k][before[i][k]], byProduct(packs)
			s.ids = max(s.ids, len(products))
			if n.Ended {
				continue
			}
			*s = supply{n.Items[k].To, products, packs[0].handedOver, n.By, s.ids}
			if i < len(issue.Notifications) && issue.Notifications[i].Message == n.Message { // it is still in effect
				s.at, s.pharmacy = issue.Notifications[i].HandedOver, issue.Dispenser
			}
		}
	}
	return all, nil
}

func exportedItemID(p *prescriptions.Prescription, item int) string {
	return NameUUID("request", string(p.ID), strconv.Itoa(item))
}

func exportedMedicine(code, name string) *fhir.Value {
	return concept("http://snomed.info/sct", code, name)
}

func exportedSubject(p *prescriptions.Prescription) *fhir.Value {
	n := string(p.Person)
	return fhir.Object("reference", "Patient/"+n, "identifier", identified(nhsNumberSystem, n))
}

func exportedOrganisation(a prescriptions.Actor) *fhir.Value {
	return identifiedBy(organisationCode, a.Organisation, a.OrganisationName)
}
