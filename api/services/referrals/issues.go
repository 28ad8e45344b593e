package referrals

import (
	"encoding/json"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
)

// errorCodes is the code system of the service's errors. Their diagnostics contain no personal data.
var errorCodes = fhir.ErrorCodes{System: "https://fhir.nhs.uk/Codesystem/http-error-codes"}

func reject(status int, coding, code, diagnostics string) *fhir.Issue {
	return errorCodes.Coded(status, code, coding, "", diagnostics)
}

// badRequest reports an invalid header or parameter, and badContent an invalid body.
func badRequest(code, text string) error { return reject(400, "SEND_BAD_REQUEST", code, text) }
func badContent(code, text string) error { return reject(400, "REC_BAD_REQUEST", code, text) }

func forbidden(text string) error { return reject(403, "SEND_FORBIDDEN", "forbidden", text) }
func notFound(what string) error {
	return reject(404, "REC_NOT_FOUND", "not-found", "There is no such "+what)
}
func noService() error           { return reject(404, "NOT_FOUND", "not-found", "There is no such service") }
func conflict(text string) error { return reject(409, "REC_CONFLICT", "conflict", text) }
func unprocessable(code, text string) error {
	return reject(422, "REC_UNPROCESSABLE_ENTITY", code, text)
}
func tooLong(text string) error { return reject(413, "SEND_BAD_REQUEST", "too-long", text) }

// staleRequest returns the retryable error for a request whose hold expired or whose patient changed while it ran.
func staleRequest() error {
	return reject(503, "REC_SERVICE_UNAVAILABLE", "transient", "Nothing was changed. Retry the request with the same X-Request-Id")
}

// translateIssue translates a server error to the service's codes.
func translateIssue(issue *fhir.Issue, unknown bool) error {
	if issue.Coding.System == errorCodes.System {
		return issue
	}
	general := fhir.SpineCodes.Translate(issue, unknown)
	code, coding := general.Type, "SEND_BAD_REQUEST"
	switch general.Status {
	case 401:
		code, coding = "security", "SEND_UNAUTHORIZED"
	case 403:
		code, coding = "forbidden", "SEND_FORBIDDEN"
	case 404:
		code, coding = "not-found", "NOT_FOUND"
	case 405:
		code, coding = "not-supported", "SEND_METHOD_NOT_ALLOWED"
	case 415:
		coding = "SEND_UNSUPPORTED_MEDIA_TYPE"
	case 429:
		coding = "SEND_TOO_MANY_REQUESTS"
	case 500:
		coding = "REC_SERVER_ERROR"
	case 503:
		coding = "REC_SERVICE_UNAVAILABLE"
	case 504:
		coding = "REC_TIMEOUT"
	}
	return reject(general.Status, coding, code, general.Diagnostics)
}

// deleted returns the response to a deletion.
func deleted(what string) fhir.Response {
	return fhir.Response{Status: 200, Body: fhir.OutcomeJSON(&fhir.Issue{Severity: "information", Type: "informational", Diagnostics: "The " + what + " was deleted"})}
}

// parseResource parses a body, and checks its resourceType.
func parseResource(body []byte, kind string) (*fhir.Value, error) {
	resource, err := fhir.ParseJSON(body)
	switch {
	case err != nil:
		return nil, badContent("structure", "The body is not JSON: "+fhir.Truncate(err.Error()))
	case resource.Get("resourceType").Str() != kind:
		return nil, badContent("structure", "The body must be a resource of type "+kind)
	}
	return resource, nil
}

// decode reverses encode. It drops the decoder's error, which may quote personal data.
func decode(stored []byte, into any) error {
	if json.Unmarshal(stored, into) != nil {
		return txn.ErrCorrupt
	}
	return nil
}

// encode returns the JSON of one of this package's structs.
func encode(value any) []byte {
	stored, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return stored
}
