package message

import (
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/services/prescriptions"
)

// The code systems that refusals name.
const (
	spineSystem = "https://fhir.nhs.uk/CodeSystem/Spine-ErrorOrWarningCode"
	epsSystem   = "https://fhir.nhs.uk/CodeSystem/EPS-IssueCode"
	statusCodes = "https://fhir.nhs.uk/CodeSystem/medicationrequest-status-history"
	httpCodes   = "https://fhir.nhs.uk/CodeSystem/http-error-codes"
)

// The HTTP statuses of answers.
const (
	statusOK                  = 200
	statusCreated             = 201
	statusBadRequest          = 400
	statusUnauthorized        = 401
	statusForbidden           = 403
	statusNotFound            = 404
	statusMethodNotAllowed    = 405
	statusConflict            = 409
	statusInternalServerError = 500
)

// badValue is a refusal in words: 400, its text in diagnostics.
func badValue(text string) *fhir.Issue { return inWords("error", "value", text) }

func inWords(severity, kind, text string) *fhir.Issue {
	return &fhir.Issue{Status: statusBadRequest, Severity: severity, Type: kind, Diagnostics: text}
}

// coded is a refusal with a code: 400, its text in display.
func coded(kind, system string, code, display string) *fhir.Issue {
	return &fhir.Issue{
		Status: statusBadRequest, Severity: "error", Type: kind,
		Coding: fhir.Coding{System: system, Code: code, Display: display},
	}
}

func missingField(resource, field string) *fhir.Issue {
	return coded("value", spineSystem, "MISSING_FIELD", "ResourceType "+resource+" must contain '"+field+"' field")
}

func invalidValue(field string) *fhir.Issue {
	return coded("value", spineSystem, "INVALID_VALUE", "Invalid value of "+field)
}

// NumberInvalidated is the refusal of an order for a number that is nobody's any more.
func NumberInvalidated() error { return invalidValue("Patient.identifier") }

func wrongType(want string) *fhir.Issue {
	return inWords("fatal", "value", "Incorrect FHIR resource type. Expected "+want+".")
}

func requiredField(name string) *fhir.Issue {
	return badValue("Required field " + name + " is missing.")
}

// parse reads JSON, and puts what is wrong with it into the service's words.
func parse(body []byte) (*fhir.Value, error) {
	root, err := fhir.ParseJSON(body)
	return root, unparsed(err)
}

// unparsed converts a syntax error to the service's error for a body that is not JSON. It returns other errors unchanged.
func unparsed(err error) error {
	if syntax, ok := errors.AsType[*fhir.SyntaxError](err); ok {
		return inWords("error", "invalid", "Failed to parse JSON encoded FHIR content: "+syntax.Error())
	}
	return err
}

// The codes that stand in more than one place.
const (
	codeUnprocessable = "FAILURE_TO_PROCESS_MESSAGE"
	codeRepeatCount   = "INVALID_REPEAT_COUNT"
	codeNoSignature   = "MISSING_DIGITAL_SIGNATURE"
	codeDispenser     = "PRESCRIPTION_WITH_ANOTHER_DISPENSER"
)

// refusals says how each refusal of package prescriptions is answered. A refusal without
// a line is a defect, which the test of this table finds.
var refusals = map[prescriptions.Refusal]*fhir.Issue{
	prescriptions.NotFound:              coded("not-found", spineSystem, "RESOURCE_NOT_FOUND", "Resource not found"),
	prescriptions.OtherPerson:           coded("processing", spineSystem, "INVALID_RESOURCE_ID", "The prescription is not this patient's"),
	prescriptions.InvalidTransition:     coded("business-rule", epsSystem, "PRESCRIPTION_INVALID_STATE_TRANSITION", "Invalid prescription state transition"),
	prescriptions.ReleaseEnded:          coded("business-rule", epsSystem, "PRESCRIPTION_INVALID_STATE_TRANSITION", "Invalid prescription state transition"),
	prescriptions.InvalidItemTransition: coded("business-rule", epsSystem, "MEDICATIONREQUEST_INVALID_STATE_TRANSITION", "Invalid medication request state transition"),
	prescriptions.ItemsDiffer:           coded("not-found", epsSystem, "MEDICATIONREQUEST_NOT_FOUND", "Medication request not found"),
	prescriptions.RepeatsDiffer:         coded("business-rule", epsSystem, "MISMATCH_AUTHORISED_REPEAT_COUNT", "Mismatch in authorised repeat count"),
	prescriptions.AnotherDispenser:      coded("business-rule", epsSystem, codeDispenser, "Prescription is with another dispenser"),
	prescriptions.IsCancelled:           coded("business-rule", epsSystem, "PRESCRIPTION_CANCELLED", "Prescription has been cancelled"),
	prescriptions.IsExpired:             coded("business-rule", epsSystem, "PRESCRIPTION_EXPIRED", "Prescription has expired"),
	prescriptions.IsDispensed:           coded("business-rule", epsSystem, "PRESCRIPTION_DISPENSED", "Prescription has been dispensed"),
	prescriptions.Duplicate:             coded("duplicate", epsSystem, "DUPLICATE_PRESCRIPTION_ID", "Duplicate prescription ID exists"),
	prescriptions.Deceased:              coded("business-rule", epsSystem, "PATIENT_DECEASED", "Patient is recorded as dead"),
	prescriptions.NotClaimable:          coded("business-rule", epsSystem, "CLAIM_INVALID_NOT_DISPENSED", "Claim is invalid because the prescription is not dispensed"),
	prescriptions.NotTheLast:            coded("business-rule", epsSystem, "DISPENSE_AMEND_IDENTIFIER_MISMATCH", "The message to be replaced is not the last one"),
	prescriptions.AmendTooLate:          coded("business-rule", spineSystem, "CLAIM_AMEND_PERIOD_ISSUE", "The claim can no longer be amended"),
	prescriptions.InvalidCancellation:   coded("invalid", statusCodes, "R-5888", "Invalid message"),
	prescriptions.NothingHandedOver: invalidContent(validate.Faults{
		{Path: "MedicationDispense.quantity.value", Reason: "must be above zero for an item that is newly dispensed"},
	}),
}

// Refused is the answer to a message that was refused; false for an error that is no
// refusal. NO_MORE_PRESCRIPTIONS is information and 200.
func Refused(err error) (*fhir.Issue, bool) {
	var r prescriptions.Refusal
	if !errors.As(err, &r) {
		return nil, false
	}
	if r == prescriptions.NoMore {
		issue := coded("informational", epsSystem, "NO_MORE_PRESCRIPTIONS", "No more prescriptions")
		issue.Status, issue.Severity = statusOK, "information"
		return issue, true
	}
	issue, ok := refusals[r]
	return issue, ok
}

// NotOfPerson is the answer to a cancellation for another patient than the prescription's.
func NotOfPerson() *fhir.Issue {
	return coded("processing", statusCodes, "R-5000",
		"Unable to process message. Information missing or invalid - Mismatch between prescription and cancellation NHSNumber")
}

// NothingToCancel is the answer to a cancellation of what there is not.
func NothingToCancel() *fhir.Issue {
	return coded("not-found", statusCodes, "R-0008", "Prescription/item not found")
}

// Unauthorised is the 401 of a request that does not say who calls.
func Unauthorised(r *access.Refusal) *fhir.Issue {
	return &fhir.Issue{
		Status: statusUnauthorized, Severity: "error", Type: "forbidden",
		Coding:      fhir.Coding{System: spineSystem, Version: "1", Code: "ACCESS_DENIED", Display: "Access Denied - Unauthorised"},
		Diagnostics: r.Reason,
	}
}

func forbidden(text string) *fhir.Issue {
	return &fhir.Issue{Status: statusForbidden, Severity: "error", Type: "forbidden", Diagnostics: text}
}

// NotTracked is the 404 of the clinical tracker.
func NotTracked() *fhir.Issue {
	return &fhir.Issue{Status: statusNotFound, Severity: "error", Type: "not-found", Diagnostics: "Prescription not found"}
}

// trackerCodes are what the clinical tracker's refusals are called by their status.
var trackerCodes = map[int]fhir.Coding{
	statusBadRequest:          {System: httpCodes, Code: "BAD_REQUEST", Display: "400: The Server was unable to process the request."},
	statusForbidden:           {System: httpCodes, Code: "FORBIDDEN", Display: "403: Failed to Authenticate with the Server."},
	statusNotFound:            {System: httpCodes, Code: "NOT_FOUND", Display: "404: The Server was unable to find the specified resource."},
	statusInternalServerError: {System: httpCodes, Code: "SERVER_ERROR", Display: "500: The Server has encountered an error processing the request."},
}

// InTrackerWords is an issue as the clinical tracker says it: one without a code has that
// of its status.
func InTrackerWords(i *fhir.Issue) *fhir.Issue {
	own := *i
	if own.Coding.Code == "" {
		own.Coding = trackerCodes[i.Status]
	}
	return &own
}

// updateIssue is why an entry of a status update was refused.
func updateIssue(err error) *fhir.Issue {
	var issue *fhir.Issue
	if errors.As(err, &issue) {
		return issue
	}
	var r prescriptions.Refusal
	if errors.As(err, &r) && r == prescriptions.Duplicate {
		return &fhir.Issue{Status: statusConflict, Severity: "error", Type: "duplicate", Diagnostics: "Request contains a task id and prescription id identical to a record already in the data store."}
	}
	if issue, ok := Refused(err); ok {
		return issue
	}
	return nil
}

// IsRefusal reports whether an error is an answer to an entry of a status update, and not
// a failure of the whole.
func IsRefusal(err error) bool { return updateIssue(err) != nil }

// UnknownPath is the answer to a path that the service does not have.
func UnknownPath() *fhir.Issue {
	return &fhir.Issue{Status: statusNotFound, Severity: "error", Type: "not-found", Diagnostics: "The path is not one of the service's"}
}

// MethodNotAllowed is the answer to a method that a path does not have.
func MethodNotAllowed() *fhir.Issue {
	return &fhir.Issue{Status: statusMethodNotAllowed, Severity: "error", Type: "not-supported", Diagnostics: "The method is not supported by this path"}
}

// InOwnWords puts an issue of the edge itself, such as that of a node without a leader,
// into the service's words.
func InOwnWords(i *fhir.Issue) *fhir.Issue {
	own := *i
	own.Severity, own.Coding, own.Text, own.Expression = "error", fhir.Coding{}, "", nil
	switch {
	case i.Status == statusInternalServerError:
		own.Type = "exception"
	case i.Status >= statusInternalServerError:
		own.Type = "transient"
	}
	if own.Diagnostics == "" {
		own.Diagnostics = i.Coding.Display
	}
	return &own
}

// BadIssueNumber is the refusal of an issue number that is none.
func BadIssueNumber() *fhir.Issue { return badValue("issueNumber does not match required format.") }
