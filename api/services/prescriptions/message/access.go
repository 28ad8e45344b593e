package message

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// Use is what a call is for, as who may do it is concerned.
type Use uint8

// The uses.
const (
	// Prescribing: orders and cancellations. Users only.
	Prescribing Use = iota + 1
	// Dispensing: what a pharmacy does with its hands on it. Users only.
	Dispensing
	// Collecting: a release that a pharmacy's system may ask for unattended.
	Collecting
	// Tracking: looking at what there is. Users.
	Tracking
	// Viewing: the clinical tracker. Users.
	Viewing
	// Preparing: what is to be signed of an order. Users only.
	Preparing
	// Reporting: a pharmacy's app says where an item is. Its own system may.
	Reporting
	// Unreadable: a message that does not say what it is for. Users only.
	Unreadable
)

var useNames = map[Use]string{
	Prescribing: "Prescribing", Preparing: "Prescribing", Dispensing: "Dispensing", Collecting: "Dispensing", Tracking: "Tracker", Viewing: "Tracker", Reporting: "Dispensing",
	Unreadable: "Prescribing",
}

// Permit reports, as an error, that the caller may not do that: the kind of token comes
// before its scope (contract 2.1).
func Permit(use Use, caller access.Caller) error {
	user := caller.Mode == access.HealthcareWorker
	unattended := use == Collecting || use == Reporting
	application := caller.Mode == access.Application || caller.Mode == access.PrivilegedApplication
	if !user && !(unattended && application) {
		return forbidden(useNames[use] + " functionality can only be accessed using the user-restricted access mode.")
	}
	functionality := strings.ToLower(useNames[use]) + " functionality."
	// A token is for one side of the service by the sandbox's scope or by the public ones,
	// urn:nhsd:apim:user-nhs-id:aal3:fhir-prescribing and those of formerAPI.
	side := sides[use]
	scoped := func(s string) bool {
		return s == "eps:"+side || strings.HasPrefix(s, "urn:nhsd:apim:") &&
			(strings.HasSuffix(s, ":fhir-"+side) || strings.HasSuffix(s, ":"+formerAPI+side))
	}
	if side != "" && !slices.ContainsFunc(caller.Scopes, scoped) {
		return forbidden("Your app does not have permission to access " + functionality)
	}
	if !caller.May(activities[use]...) {
		return forbidden("Your role does not have permission to access " + functionality)
	}
	return nil
}

// sides are the scopes that uses need.
var sides = map[Use]string{Prescribing: "prescribing", Preparing: "prescribing", Dispensing: "dispensing", Collecting: "dispensing", Reporting: "dispensing"}

// activities are those of which a user's role has one (contract section 6): independent or
// formulary prescribing, pharmacy work, and for looking any that has to do with either. A
// use without a line needs none.
var activities = map[Use][]string{
	Prescribing: {"B0420", "B0058"},
	Preparing:   {"B0420", "B0058", "B0278"},
	Dispensing:  {"B0570", "B0572"}, Collecting: {"B0570", "B0572"}, Reporting: {"B0570", "B0572"},
	Tracking: {"B0401", "B0570", "B0572", "B0420", "B0058", "B0278", "B0068"},
	Viewing:  {"B0401", "B0570", "B0572", "B0420", "B0058", "B0278", "B0068"},
}

// apis are the names under which scopes are for looking at prescriptions.
var apis = []string{"fhir-prescribing", "fhir-dispensing", "clinical-prescription-tracker", "electronic-prescriptions",
	formerAPI + "prescribing", formerAPI + "dispensing", formerAPI + "tracker"}

// formerAPI begins the names that scopes have from the time when one API was for all sides.
const formerAPI = "electronic-prescription-service-api:"

// table is who may do what. What a message is for is known once it is read: Permit says
// then who may, by its Use. What is said of a message alone, or of the service, is about
// nobody who is known here.
var table = access.Table{
	{Operation: "ProcessMessage", Worker: access.Asked, Late: true},
	{Operation: "PrepareOrder", Worker: access.Asked, Late: true},
	{Operation: "ReleasePrescriptions", Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true},
	{Operation: "SendTask", Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true},
	{Operation: "SendClaim", Worker: access.Asked, Late: true},
	{Operation: "UpdateStatus", Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true},
	{Operation: "VerifySignature", Worker: access.Asked, Late: true},
	{Operation: "TrackPrescriptions", Worker: access.Asked, Late: true, APIs: apis},
	{Operation: "FindPrescriptions", Worker: access.Asked, Late: true, APIs: apis},
	{Operation: "ViewPrescription", Worker: access.Asked, Late: true, APIs: apis},
	{Operation: "ValidateMessage", Worker: access.Open, Application: access.Open, Privileged: access.Open, Patient: access.Open},
	{Operation: "DescribePrescriptions", Without: "it says what the service can do, and nothing of anybody"},
}

// Rules is the table of who may do what.
func Rules() access.Table { return table }

// Headers are the request headers that the service has rules about.
type Headers struct {
	// RequestID is X-Request-ID, CorrelationID X-Correlation-ID.
	RequestID, CorrelationID string
	// SessionRole is NHSD-Session-URID: the id of the role that the user acts in.
	SessionRole string
	// ContentType is Content-Type; looked at where HasBody.
	ContentType string
	HasBody     bool
}

// Admit checks the headers of a request and who makes it: ids, token, role, content
// type. What the caller may do is Permit's, which needs to know what the message is.
func Admit(h Headers, identify func() (access.Caller, error)) (access.Caller, error) {
	if h.RequestID != "" && !fhir.IsUUID(h.RequestID) {
		return access.Caller{}, badValue("Invalid value in header 'X-Request-ID'")
	}
	if h.CorrelationID != "" && !fhir.IsUUID(h.CorrelationID) {
		return access.Caller{}, badValue("Invalid value in header 'X-Correlation-ID'")
	}
	caller, err := identify()
	var refusal *access.Refusal
	switch {
	case errors.As(err, &refusal):
		return access.Caller{}, Unauthorised(refusal)
	case err != nil:
		return access.Caller{}, err
	case strings.Trim(h.SessionRole, "0123456789") != "", caller.Roleless:
		return access.Caller{}, badValue("Invalid value in header 'NHSD-Session-URID'")
	case h.HasBody && h.ContentType != "" && !slices.Contains([]string{"application/fhir+json", "application/json"}, fhir.MediaType(h.ContentType)):
		// A body that does not say what it is shows it when it is read.
		return access.Caller{}, &fhir.Issue{Status: 415, Severity: "error", Type: "not-supported", Diagnostics: "The content type must be application/fhir+json"}
	}
	return caller, nil
}

// The headers in which a client of the clinical tracker says where its user acts, and as what.
const (
	headerViewerOrganisation = "nhsd-organization-uuid"
	headerViewerJob          = "nhsd-session-jobrole"
)

// viewerHeaders are the headers without which the clinical tracker tells nothing. Who the user is
// the token says.
var viewerHeaders = [...]string{"x-request-id", headerViewerOrganisation, headerViewerJob}

// Acting is a viewer in the role that the headers name by what it is and where. They choose among the roles
// of the token; a user with one has that, whatever they say.
func Acting(caller access.Caller, header access.Headers) (access.Caller, error) {
	caller = caller.InJob(header.Get(headerViewerJob), header.Get(headerViewerOrganisation))
	switch {
	case !caller.Roleless:
		return caller, nil
	case len(caller.UserRoles) == 0:
		return access.Caller{}, forbidden("Your role does not have permission to access tracker functionality.")
	}
	return access.Caller{}, cmp.Or(CheckViewer(header), error(badValue("Invalid value in header '"+headerViewerJob+"'")))
}

// CheckViewer looks at the headers that say who looks at the clinical tracker.
func CheckViewer(header access.Headers) error {
	for _, name := range viewerHeaders {
		if header.Get(name) == "" {
			return badValue("Missing required header, " + name + ".")
		}
	}
	return nil
}
