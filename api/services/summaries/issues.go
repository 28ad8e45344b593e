package summaries

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// The service says what is wrong in details.text. Refusals of access carry the
// national code beside it (contract section 6).

func issue(status int, kind, text string) *fhir.Issue {
	return &fhir.Issue{Status: status, Severity: "error", Type: kind, Text: text}
}

// badValue is the refusal of nearly everything: 400 value.
func badValue(text string) *fhir.Issue { return issue(400, "value", text) }

// InvalidValue says which value cannot be. It quotes the value as it was sent.
func InvalidValue(value, field string) *fhir.Issue {
	return badValue("Invalid value - " + fhir.Shortened(value) + " in field '" + field + "'")
}

// MissingValue says which value is missing.
func MissingValue(field string) *fhir.Issue {
	return badValue("Missing value - '" + field + "'")
}

// Malformed refuses a body that is not JSON.
func Malformed(err *fhir.SyntaxError) *fhir.Issue {
	return badValue("Failed to parse JSON encoded FHIR content: " + fhir.Shortened(err.Error()))
}

// TooLarge refuses a summary that could not be kept.
func TooLarge() *fhir.Issue { return issue(413, "too-long", "The Bundle is too large") }

// ConsentRefused: the person does not want the summary to be seen, added to, or known
// of. Two blanks stand behind "control", as in the public answer.
func ConsentRefused() *fhir.Issue {
	return issue(403, "forbidden", "Code: 420, Display: Business condition related to access control  which prevents the action "+
		"being performed by PSIS;Code: 30418, Display: [PSIS-30418] - ACF does not permit access to resource")
}

// DuplicateEvent: this person has, or had, a summary of that identifier.
func DuplicateEvent(id string, n fhir.Number) *fhir.Issue {
	return badValue("[PSIS-30134] - Duplicate event with eventId " + id + " and nhsNumber " + string(n) + ".")
}

// missingNumber is the back end's name for a number that is none or nobody's.
const missingNumber = "[PSIS-35160] - Invalid input message. Mandatory field NHS Number is missing or incorrect"

// UploadNumberUnknown: the Patient of an upload has a number that is none or nobody's.
func UploadNumberUnknown() *fhir.Issue {
	return badValue("Spine processing finished with errors:\n- 400: Invalid Request\n- 35160: " + missingNumber)
}

// PermissionNumberUnknown is the same for $setPermission, whose words are others.
func PermissionNumberUnknown() *fhir.Issue {
	return badValue("Code: 400, Display: Invalid Request;Code: 35160, Display: " + missingNumber)
}

// TimedOut: nobody can say in time whether it was done. The same X-Request-ID and body
// ask for it again.
func TimedOut() *fhir.Issue {
	return issue(504, "transient", "Request processing timed out. Spine POST + polling GET has timed out")
}

// InOwnWords says an issue of the edge as this service says things; all of its own have a text. unknown: nobody can
// tell in time whether what was asked for was done.
func InOwnWords(i *fhir.Issue, unknown bool) *fhir.Issue {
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

// UnknownPath: the service has no such path.
func UnknownPath() *fhir.Issue {
	return issue(404, "not-found", "The requested resource is not available")
}

// MethodNotAllowed: the path is the service's, the method is not. The answer carries Allow.
func MethodNotAllowed() *fhir.Issue {
	return issue(405, "not-supported", "The request method is not supported by this resource")
}

// UnsupportedType refuses a body that is not FHIR JSON.
func UnsupportedType() *fhir.Issue {
	return issue(415, "not-supported", "The content type must be "+contentType)
}

// Unauthorised: 401, for a caller who is nobody, or not of the kind that may.
func Unauthorised(reason string) *fhir.Issue {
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

// refusedMode is why a mode of access may not use an operation.
func refusedMode(mode access.Mode) *fhir.Issue {
	return Unauthorised("Cannot use this operation with " + string(mode) + " access token")
}
