package rest

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
)

// OrganisationSystem is the system of identifiers that are ODS codes.
const OrganisationSystem = "https://fhir.nhs.uk/Id/ods-organization-code"

// PatientParameter is the search parameter that names a patient.
const PatientParameter = "patient:identifier"

// ContentTypes returns the accepted types of request bodies.
func ContentTypes() []string { return []string{"application/fhir+json", "application/json"} }

// Access enforces a policy, and also requires that a patient's identity has been verified.
func Access(policy access.Policy) service.Access {
	return service.Access{Policy: policy, Allow: func(operation string, caller access.Caller) error {
		if !policy.Rule(operation).Allows(caller) || caller.Mode == access.Patient && !caller.IdentityVerified() {
			return Forbidden("The caller may not use this operation")
		}
		return nil
	}}
}

// CheckSize rejects a request body of more than maxBytes.
func CheckSize(body []byte, maxBytes int) error {
	if len(body) > maxBytes {
		return Error(413, "too-long", fmt.Sprintf("The request body is larger than %d KiB", maxBytes>>10))
	}
	return nil
}

// Parse parses a request body that must be a resource of the given type and at most 64 KiB.
func Parse(body []byte, resourceType string) (*fhir.Value, error) {
	if err := CheckSize(body, 64<<10); err != nil {
		return nil, err
	}
	resource, err := fhir.ParseJSON(body)
	switch {
	case err != nil:
		return nil, Invalid("The request body is not valid JSON")
	case resource.Get("resourceType").Str() != resourceType:
		return nil, Invalid("resourceType must be " + resourceType)
	}
	return resource, nil
}

// CheckContent rejects a resource that is not valid FHIR R4. The optional fields may be missing.
func CheckContent(resource *fhir.Value, optional ...validate.Field) error {
	faults := validate.Rules{Release: schema.R4, Optional: optional}.Check(resource)
	return faults.Reject(nil, func(faults validate.Faults) *fhir.Issue { return Error(400, "invalid", faults.Error()) })
}

// IfMatch returns the version that an update replaces.
func IfMatch(request service.Request) (uint64, error) {
	tag := request.Header("If-Match")
	version, ok := fhir.ParseETag(tag)
	switch {
	case tag == "":
		return 0, Error(412, "required", "An update requires the header If-Match")
	case !ok:
		return 0, Invalid(`If-Match must have the form W/"1"`)
	}
	return version, nil
}

// Query returns the search parameters of a request, and rejects unknown and repeated ones.
func Query(request proto.Message, known ...string) (map[string]string, error) {
	query, err := service.Query(service.Parameters(request), known...)
	if issue, ok := errors.AsType[*fhir.Issue](err); ok {
		return nil, Invalid(issue.Expression[0] + " " + issue.Diagnostics)
	}
	return query, err
}

// Token returns an Identifier in the form of a search parameter, "system|value".
func Token(identifier *fhir.Value) string {
	return identifier.Get("system").Str() + "|" + identifier.Get("value").Str()
}

// ParseNumber parses a token that is an NHS number. name is the element or parameter, for the error.
func ParseNumber(token, name string) (fhir.Number, error) {
	value, hasSystem := strings.CutPrefix(token, people.NumberSystem+"|")
	n, ok := fhir.ParseNumber(value)
	if !ok || !hasSystem {
		return "", Invalid(name + " must be a valid NHS number with the system " + people.NumberSystem)
	}
	return n, nil
}

var odsCode = regexp.MustCompile(`^[A-Za-z0-9]{3,10}$`)

// ParseOrganisation is like ParseNumber for an ODS code, which it returns in upper case.
func ParseOrganisation(token, name string) (string, error) {
	code, hasSystem := strings.CutPrefix(token, OrganisationSystem+"|")
	if !hasSystem || !odsCode.MatchString(code) {
		return "", Invalid(name + " must be an ODS code with the system " + OrganisationSystem)
	}
	return strings.ToUpper(code), nil
}

// OrganisationOf returns the ODS code for which a caller acts, in upper case. It returns "" for a patient, whose token
// may carry the organisation of the application.
func OrganisationOf(caller access.Caller) string {
	if caller.Mode == access.Patient {
		return ""
	}
	return strings.ToUpper(caller.Organisation)
}

// Values converts the result of Query.
func Values(query map[string]string) url.Values {
	values := url.Values{}
	for name, value := range query {
		values.Set(name, value)
	}
	return values
}

// BadCursor returns the error for a cursor that does not belong to a list.
func BadCursor() error { return Invalid("_after must come from a next link") }
