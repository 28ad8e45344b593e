package message

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// progress lists the valid business statuses of an update.
var progress = []string{
	"With Pharmacy", "With Pharmacy - Preparing Remainder", "Ready to Collect", "Ready to Collect - Partial",
	"Ready to Dispatch", "Ready to Dispatch - Partial", "Collected", "Not Dispensed", "Dispatched",
}

const (
	progressSystem = codeSystems + "task-businessStatus-nppt"
	// maxUpdates bounds the entries of one message.
	maxUpdates = 100
)

// UpdateEntry is one entry of a status update, with its error if it was rejected.
type UpdateEntry struct {
	FullURL string
	Update  prescriptions.Update
	Err     error
	// Done reports that the update was stored.
	Done bool
}

// ParseUpdates parses and validates the status updates of a pharmacy's app, which are a transaction of Tasks.
func ParseUpdates(body []byte) ([]UpdateEntry, error) {
	root, err := parse(body)
	if err != nil {
		return nil, err
	}
	entries := root.Get("entry").List()
	switch {
	case kind(root) != "Bundle":
		return nil, wrongType("Bundle")
	case root.Get("type").Str() != "transaction":
		return nil, badValue("Bundle.type must be one of: 'transaction'.")
	case len(entries) > maxUpdates:
		return nil, badValue("Bundle contains too many resources of type Task. Expected at most 100.")
	}
	updates := make([]UpdateEntry, len(entries))
	for i, e := range entries {
		updates[i].FullURL = e.Get("fullUrl").Str()
		updates[i].Update, updates[i].Err = parseUpdate(e.Get("resource"))
		same := func(other UpdateEntry) bool {
			return other.Update.Task == updates[i].Update.Task && other.Update.ID == updates[i].Update.ID
		}
		if updates[i].Err == nil && slices.ContainsFunc(updates[:i], same) {
			updates[i].Err = prescriptions.Duplicate
		}
	}
	if slices.ContainsFunc(updates, func(e UpdateEntry) bool { return e.Err != nil }) {
		return updates, nil // the errors of the entries take precedence, and nothing is stored
	}
	return updates, checkContent(&Bundle{root: root}, nil, nil)
}

func parseUpdate(task *fhir.Value) (u prescriptions.Update, err error) {
	if kind(task) != "Task" {
		return u, wrongType("Task")
	}
	if u.Task = task.Get("id").Str(); u.Task == "" || len(u.Task) > 64 {
		return u, missingTask("Task ID")
	}
	if u.ID, err = prescriptions.ParseID(text(task, "basedOn", "identifier", "value")); err != nil {
		return u, badValue("Prescription ID is invalid.")
	}
	if u.Person, err = personOf(identifier(task.Get("for"), nhsNumberSystem)); err != nil {
		return u, badValue("NHS number is invalid.")
	}
	if u.Item = strings.ToUpper(identifier(task.Get("focus"), itemNumberSystem)); !fhir.IsUUID(u.Item) {
		return u, badValue("Line item ID is invalid.")
	}
	if u.By.Organisation = odsCode(task.Get("owner")); u.By.Organisation == "" {
		return u, missingTask("Pharmacy ODS code")
	}
	if err = checkActor(u.By); err != nil {
		return u, err
	}
	var ok bool
	if u.At, ok = parseTime(task.Get("lastModified")); !ok {
		return u, badValue("Date provided is not valid.")
	}
	return u, readProgress(&u, task)
}

func missingTask(what string) error { return badValue("Missing required field(s) - " + what + ".") }

// readProgress reads the business status. It ignores case, because the national examples vary.
func readProgress(u *prescriptions.Update, task *fhir.Value) error {
	words := codingOf(task.Get("businessStatus"), progressSystem).Get("code").Str()
	i := slices.IndexFunc(progress, func(known string) bool { return strings.EqualFold(known, words) })
	if i < 0 {
		return badValue("Unsupported Task.businessStatus.")
	}
	u.Status = progress[i]
	switch task.Get("status").Str() {
	case "in-progress":
	case "completed":
		u.Terminal = true
	default:
		return badValue("Unsupported Task.status.")
	}
	over := slices.Contains([]string{"Collected", "Not Dispensed", "Dispatched"}, u.Status)
	if over && !u.Terminal {
		return badValue("Completed state expected for the business status.")
	}
	return nil
}

// UpdateResponse returns the response to a status update, with an outcome for each entry. Its HTTP status is that of the first
// failed entry, or 201.
func UpdateResponse(entries []UpdateEntry, now time.Time) fhir.Response {
	status := statusCreated
	if len(entries) == 0 {
		status = statusOK // nothing was created
	}
	responses := make([]*fhir.Value, len(entries))
	for i, e := range entries {
		line, outcome := "201 Created", fhir.Object("severity", "information", "code", "informational", "diagnostics", "No issues detected during validation.")
		if !e.Done {
			line, outcome = "200 OK", fhir.Object("severity", "information", "code", "informational", "diagnostics", "Data not committed due to issues in other entries.")
		}
		if e.Err != nil {
			issue := updateIssue(e.Err)
			if status == statusCreated {
				status = issue.Status
			}
			line = map[int]string{400: "400 Bad Request", 403: "403 Forbidden", 404: "404 Not Found", 409: "409 Conflict"}[issue.Status]
			var details *fhir.Value
			if c := issue.Coding; c.Code != "" {
				details = fhir.Object("coding", list(coding(c.System, c.Code, c.Display)))
			}
			outcome = fhir.Object("severity", "error", "code", nonEmpty(issue.Type), "details", details, "diagnostics", nonEmpty(issue.Diagnostics))
		}
		responses[i] = fhir.Object("fullUrl", nonEmpty(e.FullURL), "response", fhir.Object("status", nonEmpty(line),
			"outcome", fhir.Object("resourceType", "OperationOutcome", "meta", fhir.Object("lastUpdated", instant(now)), "issue", list(outcome))))
	}
	body := fhir.Object("resourceType", "Bundle", "type", "transaction-response", "entry", list(responses...))
	return fhir.Response{Status: status, Body: body.JSON(), ContentType: ContentType}
}
