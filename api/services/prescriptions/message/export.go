package message

import (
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
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			p, ordered, err := prescriptions.DecodeRecord(rec)
			if !ordered {
				return nil, err
			}
			return exportedOf(p), nil
		}}
}

// exportedOf returns the resources of a prescription. A resource that was withdrawn or deleted has no body.
func exportedOf(p *prescriptions.Prescription) (all []service.Resource) {
	organisation := func(a prescriptions.Actor) *fhir.Value {
		return identifiedBy(organisationCode, a.Organisation, a.OrganisationName)
	}
	subject := fhir.Object("reference", nonEmpty("Patient/"+string(p.Person)), "identifier", identified(nhsNumberSystem, string(p.Person)))
	add := func(kind, id string, there bool, members ...any) {
		one := service.Resource{Type: kind, ID: id}
		if there && p.Deleted.IsZero() {
			one.Body = fhir.Object(append([]any{"resourceType", nonEmpty(kind), "id", nonEmpty(id)}, members...)...).JSON()
		}
		all = append(all, one)
	}
	for k, item := range p.Items {
		request, status := NameUUID("request", string(p.ID), strconv.Itoa(k)), "unknown"
		medicine := concept("http://snomed.info/sct", item.Code, item.Medication)
		if items := p.CurrentIssue().Items; k < len(items) && items[k].Status.RequestStatus() != "" {
			status = items[k].Status.RequestStatus()
		}
		add("MedicationRequest", request, true, "identifier", list(identified(itemNumberSystem, strings.ToLower(item.ID))),
			"status", nonEmpty(status), "intent", "order", "medicationCodeableConcept", medicine, "subject", subject, "authoredOn", instant(p.Written), "requester", organisation(p.Prescriber),
			"groupIdentifier", identified(orderNumberSystem, p.ID.String()), "courseOfTherapyType", fhir.Object("coding", list(courseOf(p.Course))))
		for place, issue := range p.Issues {
			there := k < len(issue.Items) && !issue.Items[k].Dispensed.IsZero()
			if !there && !wasHandedOver(p, place, k) {
				continue
			}
			var members []any
			if there {
				state := issue.Items[k]
				members = []any{"status", "completed", "medicationCodeableConcept", medicine, "subject", subject,
					"authorizingPrescription", list(fhir.Object("reference", nonEmpty("MedicationRequest/"+request))),
					"type", concept(dispenseTypeSystem, state.Status.Code(), state.Status.Display()), "whenHandedOver", instant(state.Dispensed)}
				if actor := organisation(issue.Dispenser); actor != nil {
					members = append(members, "performer", list(fhir.Object("actor", actor)))
				}
			}
			add("MedicationDispense", NameUUID("dispense", string(p.ID), strconv.Itoa(k), strconv.Itoa(place)), there, members...)
		}
	}
	return all
}

// wasHandedOver reports whether the log has a dispensing of the item, even a withdrawn one.
func wasHandedOver(p *prescriptions.Prescription, issue, item int) bool {
	return slices.ContainsFunc(p.Changes, func(c prescriptions.Change) bool {
		return slices.ContainsFunc(c.Steps, func(s prescriptions.Step) bool {
			return s.Issue == issue && item < len(s.Items) && (s.Items[item].To == prescriptions.ItemDispensed || s.Items[item].To == prescriptions.ItemPartial)
		})
	})
}
