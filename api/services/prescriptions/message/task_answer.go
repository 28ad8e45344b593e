package message

import (
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

func upper(s string) string { return strings.ToUpper(s) }

// courses are FHIR's own, but for repeat dispensing.
const (
	courseSystem    = "http://terminology.hl7.org/CodeSystem/medicationrequest-course-of-therapy"
	courseSystemNHS = codeSystems + "medicationrequest-course-of-therapy"
)

// courseOf is a course of therapy as trackers name it.
func courseOf(c prescriptions.Course) *fhir.Value {
	switch c {
	case prescriptions.RepeatDispensing:
		return coding(courseSystemNHS, "continuous-repeat-dispensing", "Continuous long term (repeat dispensing)")
	case prescriptions.Repeat:
		return coding(courseSystem, "continuous", "Continuous long term therapy")
	}
	return coding(courseSystem, "acute", "Short course (acute) therapy")
}

// Tasks is the answer to GET /Task: a Task for each prescription, of its current issue.
func Tasks(found []*prescriptions.Prescription, id string, now time.Time) []byte {
	entries := make([]*fhir.Value, len(found))
	for i, p := range found {
		task := taskOf(p)
		entries[i] = matched(task.Get("id").Str(), task)
	}
	return searchset(id, now, len(found), entries).JSON()
}

func taskOf(p *prescriptions.Prescription) *fhir.Value {
	issue := p.CurrentIssue()
	id := nameUUID("task", string(p.ID))
	extensions := []*fhir.Value{extend(extPrescription, list("extension",
		extend("courseOfTherapyType", field("valueCoding", courseOf(p.Course)))))}
	if p.Course != prescriptions.Acute {
		extensions = append(extensions, repeatInformation(p.Total(), p.IssueNumber()))
	}
	owner := identifiedBy(organisationCode, p.Nominated, "")
	if d := issue.Dispenser; d.Organisation != "" { // the pharmacy that has it or had it
		owner = identifiedBy(organisationCode, d.Organisation, d.OrganisationName)
	}
	task := object(str("resourceType", "Task"), str("id", id), list("extension", extensions...),
		list("identifier", identified(uuidSystem, id)),
		field("groupIdentifier", identified(orderNumberSystem, p.ID.String())),
		str("status", issue.Status.TaskStatus()),
		field("businessStatus", concept(businessStatusSystem, issue.Status.Code(), issue.Status.Display())),
		str("intent", "order"),
		field("code", concept(codeSystems+"message-event", "prescription-order", "Prescription Order")),
		field("focus", identifiedBy(orderNumberSystem, p.ID.String(), "")),
		field("for", identifiedBy(nhsNumberSystem, string(p.Person), "")),
		when("authoredOn", p.Written),
		field("requester", identifiedBy(organisationCode, p.Prescriber.Organisation, p.Prescriber.OrganisationName)),
		field("owner", owner))
	if len(issue.Items) > 0 {
		items := make([]*fhir.Value, len(p.Items))
		for i, item := range p.Items {
			state := issue.Items[i]
			parts := []*fhir.Value{extend("dispenseStatus", field("valueCoding", coding(dispenseTypeSystem, state.Status.Code(), state.Status.Display())))}
			if !state.Dispensed.IsZero() {
				parts = append(parts, extend("dateLastDispensed", when("valueDateTime", state.Dispensed)))
			}
			items[i] = object(
				list("extension", extend(extDispensing, list("extension", parts...))),
				field("type", concept("http://snomed.info/sct", "16076005", "Prescription")),
				field("valueReference", identifiedBy(itemNumberSystem, strings.ToLower(item.ID), item.Medication)))
		}
		task.Set("input", fhir.NewArray(items...))
	}
	if out := output(p, issue); out != nil {
		task.Set("output", fhir.NewArray(out))
	}
	return task
}

// output is the release and when something of it was last handed over.
func output(_ *prescriptions.Prescription, issue *prescriptions.Issue) *fhir.Value {
	if issue.Release == "" {
		return nil
	}
	var last time.Time
	for i := range issue.Items {
		if d := issue.Items[i].Dispensed; d.After(last) {
			last = d
		}
	}
	parts := []*fhir.Value{extend("dateDownloaded", day("valueDate", issue.Released))}
	if !last.IsZero() {
		parts = append(parts, extend("dateLastIssuedDispensed", day("valueDate", last)))
	}
	return object(
		list("extension", extend(extDispensingRelease, list("extension", parts...))),
		field("type", concept("http://snomed.info/sct", "373784005", "Dispensing medication")),
		field("valueReference", identifiedBy(uuidSystem, issue.Release, "")))
}
