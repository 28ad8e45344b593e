package message

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// RequestClass classifies a request for authorisation.
type RequestClass uint8

// The classes of request. All require a healthcare worker, except where noted.
const (
	// Prescribing covers orders and cancellations.
	Prescribing RequestClass = iota + 1
	// Dispensing covers notifications, returns, withdrawals, claims and attended releases.
	Dispensing
	// Collecting covers the releases that an application may request.
	Collecting
	// Tracking covers GET /Task and $verify-signature.
	Tracking
	// Viewing covers the clinical tracker.
	Viewing
	// Preparing covers $prepare.
	Preparing
	// Reporting covers status updates, which an application may send.
	Reporting
	// Unreadable covers messages without a known event.
	Unreadable
)

var useNames = map[RequestClass]string{
	Prescribing: "Prescribing", Preparing: "Prescribing", Dispensing: "Dispensing", Collecting: "Dispensing", Tracking: "Tracker", Viewing: "Tracker", Reporting: "Dispensing",
	Unreadable: "Prescribing",
}

// Permit authorises a caller. It checks the access mode, then the scope, then the role.
func Permit(use RequestClass, caller access.Caller) error {
	user := caller.Mode == access.HealthcareWorker
	unattended := use == Collecting || use == Reporting
	application := caller.Mode == access.Application || caller.Mode == access.PrivilegedApplication
	if !user && !(unattended && application) {
		return forbidden(useNames[use] + " functionality can only be accessed using the user-restricted access mode.")
	}
	needed := access.Rule{
		Worker: access.Open, Application: access.Open, Privileged: access.Open, Activities: activities[use],
	}
	functionality := strings.ToLower(useNames[use]) + " functionality."
	// Accept the sandbox's scope, and both the current and the former national scopes, such as
	// urn:nhsd:apim:user-nhs-id:aal3:fhir-prescribing.
	side := requiredScopes[use]
	scoped := func(s string) bool {
		return s == "eps:"+side || strings.HasPrefix(s, "urn:nhsd:apim:") &&
			(strings.HasSuffix(s, ":fhir-"+side) || strings.HasSuffix(s, ":"+formerAPI+side))
	}
	if side != "" && !slices.ContainsFunc(caller.Scopes, scoped) {
		needed.APIs = []string{"fhir-" + side}
		detail := strings.Join(needed.Missing(caller), "; ")
		return forbidden("Your app does not have permission to access " + functionality).WithDetail(detail)
	}
	if !caller.HasActivity(activities[use]...) {
		detail := strings.Join(needed.Missing(caller), "; ")
		return forbidden("Your role does not have permission to access " + functionality).WithDetail(detail)
	}
	return nil
}

// requiredScopes holds the scope that each class requires.
var requiredScopes = map[RequestClass]string{Prescribing: "prescribing", Preparing: "prescribing", Dispensing: "dispensing", Collecting: "dispensing", Reporting: "dispensing"}

// activities lists the RBAC activities for each class. The user's role needs one of them, if any are listed.
var activities = map[RequestClass][]string{
	Prescribing: {"B0420", "B0058"},
	Preparing:   {"B0420", "B0058", "B0278"},
	Dispensing:  {"B0570", "B0572"}, Collecting: {"B0570", "B0572"}, Reporting: {"B0570", "B0572"},
	Tracking: {"B0401", "B0570", "B0572", "B0420", "B0058", "B0278", "B0068"},
	Viewing:  {"B0401", "B0570", "B0572", "B0420", "B0058", "B0278", "B0068"},
}

// apis lists the API names whose scopes allow reading prescriptions.
var apis = []string{"fhir-prescribing", "fhir-dispensing", "clinical-prescription-tracker", "electronic-prescriptions",
	formerAPI + "prescribing", formerAPI + "dispensing", formerAPI + "tracker"}

// formerAPI is the scope prefix of the national API that combined prescribing and dispensing.
const formerAPI = "electronic-prescription-service-api:"

// policy is the access policy. Most rules are enforced late, by Permit, because they depend on the message. Validation
// and the CapabilityStatement disclose no stored data.
var policy = access.Policy{
	{Operation: "ProcessMessage", Worker: access.Conditional, CheckedByService: true},
	{Operation: "PrepareOrder", Worker: access.Conditional, CheckedByService: true},
	{Operation: "ReleasePrescriptions", Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, CheckedByService: true},
	{Operation: "SendTask", Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, CheckedByService: true},
	{Operation: "SendClaim", Worker: access.Conditional, CheckedByService: true},
	{Operation: "UpdateStatus", Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, CheckedByService: true},
	{Operation: "VerifySignature", Worker: access.Conditional, CheckedByService: true, APIs: apis},
	{Operation: "TrackPrescriptions", Worker: access.Conditional, CheckedByService: true, APIs: apis},
	{Operation: "FindPrescriptions", Worker: access.Conditional, CheckedByService: true, APIs: apis},
	{Operation: "ViewPrescription", Worker: access.Conditional, CheckedByService: true, APIs: apis},
	{Operation: "ValidateMessage", Worker: access.Open, Application: access.Open, Privileged: access.Open, Patient: access.Open},
	{Operation: "DescribePrescriptions", NoTokenReason: "it says what the service can do, and nothing of anybody"},
}

// Policy returns the access policy.
func Policy() access.Policy { return policy }

// Headers holds the request headers that the service checks.
type Headers struct {
	// RequestID is X-Request-ID, CorrelationID X-Correlation-ID.
	RequestID, CorrelationID string
	// SessionRole is NHSD-Session-URID: the id of the role that the user acts in.
	SessionRole string
	// ContentType is checked only if HasBody is set.
	ContentType string
	HasBody     bool
}

// Admit checks the request IDs, the token, the role and the content type, in that order. Permit authorises the caller
// once the message has been read.
func Admit(h Headers, identify func() (access.Caller, error)) (access.Caller, error) {
	if h.RequestID != "" && !fhir.IsUUID(h.RequestID) {
		return access.Caller{}, badValue("Invalid value in header 'X-Request-ID'")
	}
	if h.CorrelationID != "" && !fhir.IsUUID(h.CorrelationID) {
		return access.Caller{}, badValue("Invalid value in header 'X-Correlation-ID'")
	}
	caller, err := identify()
	var refusal *access.AuthError
	switch {
	case errors.As(err, &refusal):
		return access.Caller{}, unauthorised(refusal)
	case err != nil:
		return access.Caller{}, err
	case strings.Trim(h.SessionRole, "0123456789") != "", caller.Roleless:
		return access.Caller{}, badValue("Invalid value in header 'NHSD-Session-URID'")
	case h.HasBody && h.ContentType != "" && !slices.Contains([]string{"application/fhir+json", "application/json"}, fhir.MediaType(h.ContentType)):
		// Only a wrong type is rejected. A body without one is parsed as JSON.
		return access.Caller{}, &fhir.Issue{Status: 415, Severity: "error", Type: "not-supported", Diagnostics: "The content type must be application/fhir+json"}
	}
	return caller, nil
}

// The headers that give the organisation and job role of a clinical tracker user.
const (
	headerViewerOrganisation = "nhsd-organization-uuid"
	headerViewerJob          = "nhsd-session-jobrole"
)

// viewerHeaders lists the headers that the clinical tracker requires.
var viewerHeaders = [...]string{"x-request-id", headerViewerOrganisation, headerViewerJob}

// SelectRole selects the token's role that the headers name. It ignores the headers for a user with only one role.
func SelectRole(caller access.Caller, header access.Headers) (access.Caller, error) {
	caller = caller.InRoleCode(header.Get(headerViewerJob), header.Get(headerViewerOrganisation))
	switch {
	case !caller.Roleless:
		return caller, nil
	case len(caller.UserRoles) == 0:
		return access.Caller{}, forbidden("Your role does not have permission to access tracker functionality.")
	}
	return access.Caller{}, cmp.Or(CheckViewer(header), error(badValue("Invalid value in header '"+headerViewerJob+"'")))
}

// CheckViewer checks that the clinical tracker's required headers are present.
func CheckViewer(header access.Headers) error {
	for _, name := range viewerHeaders {
		if header.Get(name) == "" {
			return badValue("Missing required header, " + name + ".")
		}
	}
	return nil
}
