package message

import (
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// The code systems for courses of therapy. Only repeat dispensing uses the NHS one.
const (
	courseSystem    = "http://terminology.hl7.org/CodeSystem/medicationrequest-course-of-therapy"
	courseSystemNHS = codeSystems + "medicationrequest-course-of-therapy"
)

// courseOf returns the Coding of a course of therapy.
func courseOf(c prescriptions.Course) *fhir.Value {
	switch c {
	case prescriptions.RepeatDispensing:
		return coding(courseSystemNHS, "continuous-repeat-dispensing", "Continuous long term (repeat dispensing)")
	case prescriptions.Repeat:
		return coding(courseSystem, "continuous", "Continuous long term therapy")
	}
	return coding(courseSystem, "acute", "Short course (acute) therapy")
}

// Tasks returns the response to GET /Task, with a Task for the current issue of each prescription.
func Tasks(found []*prescriptions.Prescription, id string, now time.Time) []byte {
	entries := make([]fhir.Entry, len(found))
	for i, p := range found {
		entries[i] = TaskEntry(p)
	}
	return searchset(id, now, len(found), entries)
}

// TaskEntry returns the entry of a search with the Task of a prescription.
func TaskEntry(p *prescriptions.Prescription) fhir.Entry {
	task := taskOf(p)
	return matched(task.Get("id").Str(), task)
}

// TaskPage returns one page of a list of Tasks whose total is unknown.
func TaskPage(entries []fhir.Entry, links []fhir.Link, id string, now time.Time) []byte {
	return fhir.Bundle{
		ID: id, Meta: OutcomeMeta(now), Identifier: identified(uuidSystem, id), Links: links, Entries: entries,
		OmitTotal: true, SearchFirst: true,
	}.JSON()
}

func taskOf(p *prescriptions.Prescription) *fhir.Value {
	issue := p.CurrentIssue()
	id := NameUUID("task", string(p.ID))
	extensions := []*fhir.Value{extend(extPrescription, "extension", list(
		extend("courseOfTherapyType", "valueCoding", courseOf(p.Course))))}
	if p.Course != prescriptions.Acute {
		extensions = append(extensions, repeatInformation(p.Total(), p.IssueNumber()))
	}
	owner := identifiedBy(organisationCode, p.Nominated, "")
	if d := issue.Dispenser; d.Organisation != "" { // the pharmacy that has it or had it
		owner = identifiedBy(organisationCode, d.Organisation, d.OrganisationName)
	}
	task := fhir.Object("resourceType", "Task", "id", nonEmpty(id), "extension", list(extensions...),
		"identifier", list(identified(uuidSystem, id)),
		"groupIdentifier", identified(orderNumberSystem, p.ID.String()),
		"status", nonEmpty(issue.Status.TaskStatus()),
		"businessStatus", concept(businessStatusSystem, issue.Status.Code(), issue.Status.Display()),
		"intent", "order",
		"code", concept(codeSystems+"message-event", "prescription-order", "Prescription Order"),
		"focus", identifiedBy(orderNumberSystem, p.ID.String(), ""),
		"for", identifiedBy(nhsNumberSystem, string(p.Person), ""),
		"authoredOn", dateTime(p.Written),
		"requester", identifiedBy(organisationCode, p.Prescriber.Organisation, p.Prescriber.OrganisationName),
		"owner", owner)
	if len(issue.Items) > 0 {
		items := make([]*fhir.Value, len(p.Items))
		for i, item := range p.Items {
			state := issue.Items[i]
			parts := []*fhir.Value{extend("dispenseStatus", "valueCoding", coding(dispenseTypeSystem, state.Status.Code(), state.Status.Display()))}
			if !state.Dispensed.IsZero() {
				parts = append(parts, extend("dateLastDispensed", "valueDateTime", dateTime(state.Dispensed)))
			}
			items[i] = fhir.Object(
				"extension", list(extend(extDispensing, "extension", list(parts...))),
				"type", concept("http://snomed.info/sct", "16076005", "Prescription"),
				"valueReference", identifiedBy(itemNumberSystem, strings.ToLower(item.ID), item.Medication))
		}
		task.Set("input", fhir.NewArray(items...))
	}
	if out := output(issue); out != nil {
		task.Set("output", fhir.NewArray(out))
	}
	return task
}

// output returns the Task.output with the release and the latest dispensing date, or nil before the release.
func output(issue *prescriptions.Issue) *fhir.Value {
	if issue.Release == "" {
		return nil
	}
	var last time.Time
	for i := range issue.Items {
		if d := issue.Items[i].Dispensed; d.After(last) {
			last = d
		}
	}
	parts := []*fhir.Value{extend("dateDownloaded", "valueDate", date(issue.Released))}
	if !last.IsZero() {
		parts = append(parts, extend("dateLastIssuedDispensed", "valueDate", date(last)))
	}
	return fhir.Object(
		"extension", list(extend(extDispensingRelease, "extension", list(parts...))),
		"type", concept("http://snomed.info/sct", "373784005", "Dispensing medication"),
		"valueReference", identifiedBy(uuidSystem, issue.Release, ""))
}
