package message

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// The valid reason codes.
var (
	returnReasons   = []string{"0001", "0002", "0003", "0004", "0005", "0006", "0007", "0008"}
	withdrawReasons = []string{"QU", "MU", "DA", "PA", "OC", "ONC"}
)

const (
	returnReasonSystem   = codeSystems + "EPS-task-dispense-return-status-reason"
	withdrawReasonSystem = codeSystems + "EPS-task-dispense-withdraw-reason"
)

// ParseTask parses and validates the body of a POST /Task. It returns either a return or a withdrawal.
func ParseTask(body []byte) (*prescriptions.Return, *prescriptions.Withdraw, error) {
	task, err := parse(body)
	if err != nil {
		return nil, nil, err
	}
	var t prescriptions.Return
	reason, err := checkTask(task)
	if err == nil {
		t, err = readTask(task)
	}
	if err := checkContent(&Bundle{root: task}, err, nil); err != nil {
		return nil, nil, err
	}
	t.Reason, t.Body = reason, task.JSON()
	if text(task, "status") == "rejected" {
		return &t, nil, nil
	}
	return nil, &prescriptions.Withdraw{
		Message: t.Message, ID: t.ID, Person: t.Person, Notification: messageIDOf(t.Release),
		Reason: t.Reason, Issue: t.Issue, By: t.By, Body: t.Body,
	}, nil
}

// checkTask checks the structure of a Task, and returns its reason code.
func checkTask(task *fhir.Value) (reason string, err error) {
	if kind(task) != "Task" {
		return "", wrongType("Task")
	}
	if text(task, "intent") != "order" {
		return "", badValue("Task.intent must be one of: 'order'.")
	}
	switch text(task, "status") {
	case "rejected":
		return checkReason(task, returnReasonSystem, returnReasons)
	case "in-progress":
		if text(task, "code", "coding", "code") != "abort" {
			return "", badValue("Task.code must be one of: 'abort'.")
		}
		return checkReason(task, withdrawReasonSystem, withdrawReasons)
	}
	return "", badValue("Task.status must be one of: 'in-progress', 'rejected'.")
}

// checkReason returns the code of statusReason. The error text says reasonCode, as the national service's does.
func checkReason(task *fhir.Value, system string, reasons []string) (string, error) {
	reason := codingOf(task.Get("statusReason"), system).Get("code").Str()
	if !slices.Contains(reasons, reason) {
		return "", locate(badValue("Task.reasonCode must have a system of '"+system+"' and a value from that system."), "Task.statusReason")
	}
	return reason, nil
}

func readTask(task *fhir.Value) (t prescriptions.Return, err error) {
	id := text(task, "identifier", "value")
	switch {
	case id == "":
		return t, missingField("Task", "identifier")
	case !fhir.IsUUID(id):
		return t, invalidValue("Task.identifier")
	}
	t.Message = messageIDOf(id)
	if t.Release = strings.ToLower(text(task, "focus", "identifier", "value")); t.Release == "" {
		return t, missingField("Task", "focus")
	}
	if err = checkLengths(storedText{"Task.focus", t.Release}); err != nil {
		return t, err
	}
	_, issued := repeats(task)
	t.Issue = issueCount(issued)
	b := &Bundle{root: task}
	requester := b.resolve(task.Get("requester"), task)
	organisation := b.resolve(requester.Get("organization"), task)
	t.By = b.actor(requester)
	t.By.Organisation, t.By.OrganisationName = odsCode(organisation), organisation.Get("name").Str()
	if t.By.Organisation == "" {
		t.By.Organisation = odsCode(task.Get("owner"))
	}
	if err = checkActor(t.By); err != nil {
		return t, err
	}
	if t.Person, err = personOf(identifier(task.Get("for"), nhsNumberSystem)); err != nil {
		return t, locate(err, "Task.for.identifier")
	}
	t.ID, err = shortForm("Task", "groupIdentifier", task.Get("groupIdentifier"))
	return t, err
}
