package proxies

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
)

var errorCodes = fhir.ErrorCodes{
	System: "https://fhir.nhs.uk/R4/CodeSystem/ValidatedRelationships-ErrorOrWarningCode", Version: "1",
}

func invalid(status int, code, text string) *fhir.Issue {
	return errorCodes.Coded(status, "invalid", code, text, text)
}

func forbidden(text string) *fhir.Issue {
	return errorCodes.Coded(403, "forbidden", "FORBIDDEN", "Access denied", text)
}

func notGrantor() *fhir.Issue {
	return forbidden("Only the patient's practice, or an application with the scope " + grantScope + ", may do this")
}

func tooCostly(text string) *fhir.Issue {
	return errorCodes.Coded(422, "too-costly", "TOO_COSTLY", "A limit was exceeded", text)
}

func tooLong(text string) *fhir.Issue {
	return errorCodes.Coded(413, "too-long", "BAD_REQUEST", "The resource is too large", text)
}

func invalidContent(faults validate.Faults) *fhir.Issue {
	return invalid(400, "BAD_REQUEST", faults.Error())
}

// translate converts the server's errors to the service's codes.
func translate(issue *fhir.Issue, unknown bool) error {
	switch {
	case issue.Coding.System == errorCodes.System:
		return issue
	case issue.Status == 401:
		return errorCodes.Coded(401, "forbidden", "ACCESS_DENIED", "Missing or invalid access token", issue.Diagnostics)
	case issue.Status == 403:
		return forbidden(issue.Diagnostics)
	}
	return errorCodes.Translate(issue, unknown)
}

// acknowledge returns the response to a successful write. If set, location is relative to the service's prefix.
func acknowledge(status int, code, text, location string) fhir.Response {
	response := fhir.Response{Status: status, Body: fhir.OutcomeJSON(&fhir.Issue{
		Severity: "information", Type: "informational", Coding: fhir.Coding{Code: code}, Diagnostics: text,
	})}
	if location != "" {
		response.Header = map[string]string{"Location": prefix + location}
	}
	return response
}
