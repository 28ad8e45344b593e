package retrieval

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
)

const codeSystem = "http://fhir.nhs.net/ValueSet/gpconnect-schedule-response-code-1-0"

// The reasons for rejecting a request because of the patient.
const (
	pointerCheckFailed = "POINTER_CHECK_FAILED"
	patientSensitive   = "PATIENT_SENSITIVE"
	noRelationship     = "NO_RELATIONSHIP"
	invalidNumber      = "INVALID_NHS_NUMBER"
)

var issueTypes = map[int]string{
	http.StatusBadRequest:            "invalid",
	http.StatusUnauthorized:          "login",
	http.StatusForbidden:             "forbidden",
	http.StatusMethodNotAllowed:      "not-supported",
	http.StatusRequestEntityTooLarge: "too-long",
	http.StatusRequestURITooLong:     "too-long",
	http.StatusTooManyRequests:       "throttled",
	http.StatusInternalServerError:   "exception",
	http.StatusGatewayTimeout:        "timeout",
}

// reject returns an error with the usual issue type of its status.
func reject(status int, text string) *fhir.Issue {
	return newIssue(status, cmp.Or(issueTypes[status], "transient"), text)
}

func newIssue(status int, issueType, text string) *fhir.Issue {
	return &fhir.Issue{Status: status, Severity: "error", Type: issueType, Diagnostics: text,
		Coding: fhir.Coding{System: codeSystem, Code: strconv.Itoa(status), Display: text}}
}

func forbidden(text string) error { return reject(http.StatusForbidden, text) }

func badHeader(name string) error {
	return reject(http.StatusBadRequest, "MISSING_OR_INVALID_HEADER_"+name)
}

// originOf returns the part of a target that an error may quote. The rest may contain an NHS number.
func originOf(target string) string {
	u, err := url.Parse(directory.CanonicalURL(target))
	if err != nil || u.Host == "" {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

func renderError(f service.Failure) (body []byte, contentType string) {
	issue, ok := errors.AsType[*fhir.Issue](f.Err)
	if !ok || issue.Coding.System != codeSystem {
		issue = reject(f.Status, f.Text)
	}
	return fhir.OutcomeJSON(issue), "application/fhir+json"
}
