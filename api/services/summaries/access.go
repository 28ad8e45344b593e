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

// apis are the names under which scopes are for the service.
var apis = []string{"summary-care-record"}

// table is who may do what (contract section 1). A patient is neither the user nor the
// application that the contract names.
var table = access.Table{
	{Operation: "FindSummary", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "GetSummary", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "UploadSummary", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "SetPermission", Worker: access.Open, APIs: apis},
	{Operation: "RaiseAlert", Worker: access.Open, APIs: apis},
}

// Allow reports, as an error, that the caller may not use the operation.
func Allow(operation string, caller access.Caller) error {
	if table.Line(operation).Admits(caller) {
		return nil
	}
	return refusedMode(caller.Mode)
}

// contentType is what bodies are sent in.
const contentType = "application/fhir+json"

// Admit is the admission to an operation: it checks ids, token, kind of token, role and content type, in this order. An
// *access.Refusal becomes the service's 401. body is nil for an operation without one; over gRPC it says its own type.
func Admit(operation string, body *httpbody.HttpBody) service.Admission {
	return func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		for _, name := range [...]string{"X-Request-ID", "X-Correlation-ID"} {
			if id := header.Get(name); id != "" && !fhir.IsUUID(id) { // a request need not have ids
				return access.Caller{}, badValue("Invalid " + name + `. Should be a UUIDv4 matching "^[0-9a-fA-F]{8}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{4}+-[0-9a-fA-F]{12}+$"`)
			}
		}
		caller, err := identified(identify)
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
			return access.Caller{}, UnsupportedType()
		}
		return caller, nil
	}
}

// identified calls identify and puts a refusal into the service's words.
func identified(identify func() (access.Caller, error)) (access.Caller, error) {
	caller, err := identify()
	var refusal *access.Refusal
	if errors.As(err, &refusal) {
		return access.Caller{}, Unauthorised(refusal.Reason)
	}
	return caller, err
}

// checkSessionRole: a user's role is digits. Only $setPermission cannot do without;
// whether the user has that role is asked once the body is known to be right.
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

// CheckRole reports, as an error, that the user does not have the role that the request
// is made in. Permission is set by somebody with a job to do it in.
func CheckRole(caller access.Caller, role string) error {
	if !slices.Contains(caller.RoleIDs, role) {
		return badValue("Unable to determine Job Role Code for the given RoleID via the SDS Service: " + fhir.Shortened(role))
	}
	return nil
}

// Unrouted answers a request that no operation fits: 404 for a path that is not the service's; else the caller decides. An
// application may only read and upload: where a user is needed its GET and POST are 401, and its other verbs are 403 anywhere.
// For everybody else the method is not allowed.
func Unrouted(method string, allowed []string, identify func() (access.Caller, error)) error {
	if len(allowed) == 0 {
		return UnknownPath()
	}
	caller, err := identified(identify)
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
	return MethodNotAllowed()
}

// systemAndNumber reads an NHS number as search parameters have it, system|number.
func systemAndNumber(s string) (fhir.Number, bool) {
	number, ok := strings.CutPrefix(s, numberSystem+"|")
	if !ok {
		return "", false
	}
	return fhir.ParseNumber(number)
}

// parameter returns a parameter's value and whether it was sent. One that came several
// times is no value that any rule takes.
func parameter(parameters map[string][]string, name string) (value string, sent bool) {
	values := parameters[name]
	return strings.Join(values, ","), len(values) > 0
}
