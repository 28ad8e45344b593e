package summaries

import (
	"fmt"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// issue returns an error with its message in details.text, as the national service does.

func issue(status int, kind, text string) *fhir.Issue {
	return &fhir.Issue{Status: status, Severity: "error", Type: kind, Text: text}
}

// badValue returns a 400 error.
func badValue(text string) *fhir.Issue { return issue(400, "value", text) }

// InvalidValue returns the error for an invalid value, which it quotes.
func InvalidValue(value, field string) *fhir.Issue {
	return badValue("Invalid value - " + fhir.Truncate(value) + " in field '" + field + "'")
}

// missingValue returns the error for a missing field.
func missingValue(field string) *fhir.Issue {
	return badValue("Missing value - '" + field + "'")
}

// malformed returns the error for a body that is not JSON.
func malformed(err *fhir.SyntaxError) *fhir.Issue {
	return badValue("Failed to parse JSON encoded FHIR content: " + fhir.Truncate(err.Error()))
}

// tooLarge returns the error for an oversized body.
func tooLarge(limit int) *fhir.Issue {
	return issue(413, "too-long", fmt.Sprintf("The Bundle is too large: the limit is %d bytes", limit))
}

// consentRefused returns the error for a patient who has withheld permission. The two spaces after "control" match the
// national service.
func consentRefused() *fhir.Issue {
	return issue(403, "forbidden", "Code: 420, Display: Business condition related to access control  which prevents the action "+
		"being performed by PSIS;Code: 30418, Display: [PSIS-30418] - ACF does not permit access to resource")
}

// DuplicateEvent returns the error for an identifier that one of the patient's summaries already has.
func DuplicateEvent(id string, n fhir.Number) *fhir.Issue {
	return badValue("[PSIS-30134] - Duplicate event with eventId " + id + " and nhsNumber " + string(n) + ".")
}

// missingNumber is the national service's text for an invalid or unknown NHS number.
const missingNumber = "[PSIS-35160] - Invalid input message. Mandatory field NHS Number is missing or incorrect"

// uploadNumberUnknown returns the error for an upload with an invalid or unknown NHS number.
func uploadNumberUnknown() *fhir.Issue {
	return badValue("Spine processing finished with errors:\n- 400: Invalid Request\n- 35160: " + missingNumber)
}

// permissionNumberUnknown is like uploadNumberUnknown, for $setPermission.
func permissionNumberUnknown() *fhir.Issue {
	return badValue("Code: 400, Display: Invalid Request;Code: 35160, Display: " + missingNumber)
}

// TimedOut returns the error for an unknown outcome. The client should retry with the same X-Request-ID and body.
func TimedOut() *fhir.Issue {
	return issue(504, "transient", "Request processing timed out. Spine POST + polling GET has timed out")
}

// Translate translates a server error to the service's format. unknown reports that the request may have been applied.
func Translate(i *fhir.Issue, unknown bool) *fhir.Issue {
	switch {
	case i.Text != "":
		return i
	case unknown:
		return TimedOut()
	case i.Status == 503 || i.Status == 504:
		return issue(i.Status, "transient", "The service is temporarily unavailable. Retry the request with the same X-Request-ID")
	case i.Status >= 500:
		return issue(i.Status, "exception", i.Diagnostics)
	}
	return issue(i.Status, i.Type, i.Diagnostics)
}

// unknownPath returns the 404 error for an unknown path.
func unknownPath() *fhir.Issue {
	return issue(404, "not-found", "The requested resource is not available")
}

// methodNotAllowed returns the 405 error.
func methodNotAllowed() *fhir.Issue {
	return issue(405, "not-supported", "The request method is not supported by this resource")
}

// unsupportedType returns the error for a body that is not FHIR JSON.
func unsupportedType() *fhir.Issue {
	return issue(415, "not-supported", "The content type must be "+contentType)
}

// unauthorised returns the 401 error for a caller who is unauthenticated or has the wrong access mode.
func unauthorised(reason string) *fhir.Issue {
	i := coded(401, "ACCESS_DENIED", reason)
	i.Coding.Display = "Access Denied - Unauthorised"
	return i
}

func coded(status int, code, text string) *fhir.Issue {
	i := issue(status, "forbidden", text)
	i.Coding = fhir.Coding{
		System: "https://fhir.nhs.uk/CodeSystem/Spine-ErrorOrWarningCode", Version: "1", Code: code, Display: text,
	}
	return i
}

// refusedMode returns the error for an access mode that may not use an operation.
func refusedMode(mode access.Mode) *fhir.Issue {
	return unauthorised("Cannot use this operation with " + string(mode) + " access token")
}
