package message

import (
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/services/prescriptions"
)

// The code systems of errors.
const (
	spineSystem = "https://fhir.nhs.uk/CodeSystem/Spine-ErrorOrWarningCode"
	epsSystem   = "https://fhir.nhs.uk/CodeSystem/EPS-IssueCode"
	statusCodes = "https://fhir.nhs.uk/CodeSystem/medicationrequest-status-history"
	httpCodes   = "https://fhir.nhs.uk/CodeSystem/http-error-codes"
)

// The HTTP statuses of responses.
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

// badValue returns a 400 error that has diagnostics but no code.
func badValue(text string) *fhir.Issue { return uncoded("error", "value", text) }

func uncoded(severity, kind, text string) *fhir.Issue {
	return &fhir.Issue{Status: statusBadRequest, Severity: severity, Type: kind, Diagnostics: text}
}

// coded returns a 400 error with a coding.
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

// NumberInvalidated returns the error for an order with an invalidated NHS number.
func NumberInvalidated() error { return invalidValue("Patient.identifier") }

// PharmacyClosed returns the error for an order that nominates a closed pharmacy.
func PharmacyClosed() error {
	return invalidValue("MedicationRequest.dispenseRequest.performer: the pharmacy has closed")
}

func wrongType(want string) *fhir.Issue {
	return uncoded("fatal", "value", "Incorrect FHIR resource type. Expected "+want+".")
}

func requiredField(name string) *fhir.Issue {
	return badValue("Required field " + name + " is missing.")
}

// parse parses JSON, and returns errors in the service's format.
func parse(body []byte) (*fhir.Value, error) {
	root, err := fhir.ParseJSON(body)
	return root, unparsed(err)
}

// unparsed converts a syntax error to the service's error for a body that is not JSON. It returns other errors unchanged.
func unparsed(err error) error {
	if syntax, ok := errors.AsType[*fhir.SyntaxError](err); ok {
		return uncoded("error", "invalid", "Failed to parse JSON encoded FHIR content: "+syntax.Error())
	}
	return err
}

// Error codes.
const (
	codeUnprocessable = "FAILURE_TO_PROCESS_MESSAGE"
	codeRepeatCount   = "INVALID_REPEAT_COUNT"
	codeNoSignature   = "MISSING_DIGITAL_SIGNATURE"
	codeDispenser     = "PRESCRIPTION_WITH_ANOTHER_DISPENSER"
)

// refusals maps each rejection to its response. A test checks that none is missing.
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
	prescriptions.TooManyChanges: coded("business-rule", epsSystem, "PRESCRIPTION_INVALID_STATE_TRANSITION",
		"Invalid prescription state transition").WithLimit(prescriptions.MaxChanges, "changes to a prescription"),
	prescriptions.NothingHandedOver: invalidContent(validate.Faults{
		{Path: "MedicationDispense.quantity.value", Reason: "must be above zero for an item that is newly dispensed"},
	}),
}

// IssueFor converts a rejection to an issue, and reports false for any other error. NO_MORE_PRESCRIPTIONS has status
// 200.
func IssueFor(err error) (*fhir.Issue, bool) {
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

// WrongPatient returns the error for a cancellation that names the wrong patient.
func WrongPatient() *fhir.Issue {
	return coded("processing", statusCodes, "R-5000",
		"Unable to process message. Information missing or invalid - Mismatch between prescription and cancellation NHSNumber")
}

// NothingToCancel returns the error for a cancellation of an unknown prescription or item.
func NothingToCancel() *fhir.Issue {
	return coded("not-found", statusCodes, "R-0008", "Prescription/item not found")
}

// unauthorised returns the 401 error for an unauthenticated caller.
func unauthorised(r *access.AuthError) *fhir.Issue {
	return &fhir.Issue{
		Status: statusUnauthorized, Severity: "error", Type: "forbidden",
		Coding:      fhir.Coding{System: spineSystem, Version: "1", Code: "ACCESS_DENIED", Display: "Access Denied - Unauthorised"},
		Diagnostics: r.Reason,
	}
}

func forbidden(text string) *fhir.Issue {
	return &fhir.Issue{Status: statusForbidden, Severity: "error", Type: "forbidden", Diagnostics: text}
}

// NotTracked returns the clinical tracker's 404 error.
func NotTracked() *fhir.Issue {
	return &fhir.Issue{Status: statusNotFound, Severity: "error", Type: "not-found", Diagnostics: "Prescription not found"}
}

// trackerCodes holds the clinical tracker's error code for each HTTP status.
var trackerCodes = map[int]fhir.Coding{
	statusBadRequest:          {System: httpCodes, Code: "BAD_REQUEST", Display: "400: The Server was unable to process the request."},
	statusForbidden:           {System: httpCodes, Code: "FORBIDDEN", Display: "403: Failed to Authenticate with the Server."},
	statusNotFound:            {System: httpCodes, Code: "NOT_FOUND", Display: "404: The Server was unable to find the specified resource."},
	statusInternalServerError: {System: httpCodes, Code: "SERVER_ERROR", Display: "500: The Server has encountered an error processing the request."},
}

// TranslateForTracker adds the clinical tracker's code to an issue that has none.
func TranslateForTracker(i *fhir.Issue) *fhir.Issue {
	own := *i
	if own.Coding.Code == "" {
		own.Coding = trackerCodes[i.Status]
	}
	return &own
}

// updateIssue returns the issue for a rejected entry of a status update, or nil for any other error.
func updateIssue(err error) *fhir.Issue {
	var issue *fhir.Issue
	if errors.As(err, &issue) {
		return issue
	}
	var r prescriptions.Refusal
	if errors.As(err, &r) && r == prescriptions.Duplicate {
		return &fhir.Issue{Status: statusConflict, Severity: "error", Type: "duplicate", Diagnostics: "Request contains a task id and prescription id identical to a record already in the data store."}
	}
	if issue, ok := IssueFor(err); ok {
		return issue
	}
	return nil
}

// IsRejection reports whether err rejects one entry of a status update, rather than failing the request.
func IsRejection(err error) bool { return updateIssue(err) != nil }

// UnknownPath returns the 404 error for an unknown path.
func UnknownPath() *fhir.Issue {
	return &fhir.Issue{Status: statusNotFound, Severity: "error", Type: "not-found", Diagnostics: "The path is not one of the service's"}
}

// MethodNotAllowed returns the 405 error.
func MethodNotAllowed() *fhir.Issue {
	return &fhir.Issue{Status: statusMethodNotAllowed, Severity: "error", Type: "not-supported", Diagnostics: "The method is not supported by this path"}
}

// Translate translates a server error to the service's error format.
func Translate(i *fhir.Issue) *fhir.Issue {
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

// BadIssueNumber returns the error for a malformed issueNumber parameter.
func BadIssueNumber() *fhir.Issue { return badValue("issueNumber does not match required format.") }
