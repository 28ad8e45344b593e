package summaries

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
)

// apis lists the API names whose scopes cover the service.
var apis = []string{"summary-care-record"}

// policy is the access policy. Patients have no access.
var policy = access.Policy{
	{Operation: "FindSummary", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "GetSummary", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "UploadSummary", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "SetPermission", Worker: access.Open, APIs: apis},
	{Operation: "RaiseAlert", Worker: access.Open, APIs: apis},
}

// Allow returns an error if the caller may not use the operation.
func Allow(operation string, caller access.Caller) error {
	if policy.Rule(operation).Allows(caller) {
		return nil
	}
	return refusedMode(caller.Mode)
}

// contentType is the required type of request bodies.
const contentType = "application/fhir+json"

// Admit returns an operation's admission check, which covers the request IDs, token, access mode, role and content
// type, in that order. body is nil for an operation without one.
func Admit(operation string, body *httpbody.HttpBody) service.Admission {
	return func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		for _, name := range [...]string{"X-Request-ID", "X-Correlation-ID"} {
			if id := header.Get(name); id != "" && !fhir.IsUUID(id) { // both are optional
				return access.Caller{}, badValue("Invalid " + name + `. Should be a UUIDv4 matching "^[0-9a-fA-F]{8}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{12}+$"`)
			}
		}
		caller, err := authenticate(identify)
		if err != nil {
			return access.Caller{}, err
		}
		if err := Allow(operation, caller); err != nil {
			return access.Caller{}, err
		}
		if err := checkSessionRole(operation, caller, header.Get("NHSD-Session-URID")); err != nil {
			return access.Caller{}, err
		}
		if body != nil && fhir.MediaType(cmp.Or(body.GetContentType(), header.Get("Content-Type"))) != contentType {
			return access.Caller{}, unsupportedType()
		}
		return caller, nil
	}
}

// authenticate calls identify, and converts a rejection to the service's 401 error.
func authenticate(identify func() (access.Caller, error)) (access.Caller, error) {
	caller, err := identify()
	var refusal *access.AuthError
	if errors.As(err, &refusal) {
		return access.Caller{}, unauthorised(refusal.Reason)
	}
	return caller, err
}

// checkSessionRole checks that a user's role ID is numeric. Only $setPermission requires one, and CheckRole verifies it
// after the body has been validated.
func checkSessionRole(operation string, caller access.Caller, role string) error {
	switch {
	case caller.Mode != access.HealthcareWorker:
		return nil
	case role == "" && operation == "SetPermission":
		return badValue("Missing NHSD-Session-URID header")
	case strings.Trim(role, "0123456789") != "", caller.Roleless && operation != "SetPermission":
		return InvalidValue(role, "NHSD-Session-URID")
	}
	return nil
}

// CheckRole returns an error unless the user has the role.
func CheckRole(caller access.Caller, role string) error {
	if !slices.Contains(caller.RoleIDs, role) {
		return badValue("Unable to determine Job Role Code for the given RoleID via the SDS Service: " + fhir.Truncate(role))
	}
	return nil
}

// Unrouted returns the error for a request without a route: 404 for an unknown path, and otherwise 405. An application
// instead gets 403 for methods other than GET and POST, and 401 on the paths that require a user.
func Unrouted(method string, allowed []string, identify func() (access.Caller, error)) error {
	if len(allowed) == 0 {
		return unknownPath()
	}
	caller, err := authenticate(identify)
	if err != nil {
		return err
	}
	if caller.Mode == access.Application || caller.Mode == access.PrivilegedApplication {
		read := method == "GET" || method == "POST"
		switch {
		case !read:
			return coded(403, "INVALID_METHOD", "Cannot update resource with Application-Restricted access token")
		case !slices.Contains(allowed, "GET"):
			return refusedMode(caller.Mode)
		}
	}
	return methodNotAllowed()
}

// systemAndNumber parses an NHS number in the form system|number.
func systemAndNumber(s string) (fhir.Number, bool) {
	number, ok := strings.CutPrefix(s, numberSystem+"|")
	if !ok {
		return "", false
	}
	return fhir.ParseNumber(number)
}

// parameter returns a parameter's value and whether it is present. It joins repeated values, so that they fail
// validation and the error quotes them all.
func parameter(parameters map[string][]string, name string) (value string, sent bool) {
	values := parameters[name]
	return strings.Join(values, ","), len(values) > 0
}
