package pointers

import (
	"errors"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
)

// Requester identifies an application and the organisation that it acts for.
type Requester struct {
	Application string
	// ODS is the organisation's code, Extension its suffix or "".
	ODS, Extension string
	// Types lists the permitted types as system|code. It is set by [Authorise].
	Types []string
	// AllTypes permits every known type, regardless of the stored list.
	AllTypes bool
	// KeepDates preserves the date in the request (audit-dates-from-payload).
	KeepDates bool
	// IgnoreMissing skips the checks of a superseded pointer (supersede-ignore-delete-fail).
	IgnoreMissing bool
	// If set, national receives a valid pointer's faults under the national rules, and returns an error if they reject it.
	national func(validate.Faults) error
}

// Organisation returns ODS or ODS.EXT, the form used in IDs and custodians.
func (q Requester) Organisation() string {
	if q.Extension == "" {
		return q.ODS
	}
	return q.ODS + "." + q.Extension
}

// allowsType reports whether the type is permitted.
func (q Requester) allowsType(key string) bool { return slices.Contains(q.Types, key) }

// The headers that an API gateway sets.
const (
	headerRequestID     = "X-Request-Id"
	headerCorrelationID = "Nhsd-Correlation-Id"
	headerConnection    = "Nhsd-Connection-Metadata"
	headerClient        = "Nhsd-Client-Rp-Details"
)

// ParseRequester identifies the requester from the gateway's headers. [Authorise] then adds its permissions.
func ParseRequester(header access.Headers) (Requester, error) {
	switch {
	case header.Get(headerRequestID) == "":
		return Requester{}, reject(400, "invalid", CodeInvalidHeader, "The X-Request-Id header is missing or invalid")
	case header.Get(headerCorrelationID) == "":
		return Requester{}, reject(400, "invalid", CodeInvalidHeader, "The NHSD-Correlation-Id header is missing or invalid")
	}
	q, ok := parseConnection(header.Get(headerConnection))
	client, err := fhir.ParseJSON([]byte(header.Get(headerClient)))
	if !ok || err != nil || strings.TrimSpace(client.Get("developer.app.name").Str()) == "" || client.Get("developer.app.id").Str() == "" {
		return Requester{}, reject(401, "invalid", CodeInvalidHeader,
			"Unable to parse metadata about the requesting application. Contact the onboarding team.")
	}
	return q, nil
}

// The headers of a client that connects without a gateway.
const (
	headerAuthorization  = "Authorization"
	headerOrganisation   = "Nhsd-End-User-Organisation-Ods"
	headerExtension      = "Nhsd-End-User-Organisation"
	diagnosticsODSHeader = "The NHSD-End-User-Organisation-ODS header is missing or invalid"
)

// isExternal reports whether a request has a token and none of the gateway's headers.
func isExternal(header access.Headers) bool {
	return header.Get(headerAuthorization) != "" && header.Get(headerCorrelationID) == "" &&
		header.Get(headerConnection) == "" && header.Get(headerClient) == ""
}

// parseExternal identifies a requester that connects without a gateway. The application comes from the token, and the
// organisation from a header.
func parseExternal(header access.Headers, identify func() (access.Caller, error)) (Requester, error) {
	if header.Get(headerRequestID) == "" {
		return Requester{}, reject(400, "invalid", CodeInvalidHeader, "The X-Request-Id header is missing or invalid")
	}
	caller, err := identify()
	var refusal *access.AuthError
	switch {
	case errors.As(err, &refusal):
		return Requester{}, reject(401, "forbidden", CodeAccessDenied, refusal.Reason)
	case err != nil:
		return Requester{}, err
	case caller.Roleless:
		return Requester{}, reject(400, "invalid", CodeInvalidHeader, "The NHSD-Session-URID header is missing or invalid")
	}
	return requesterForCaller(caller, header.Get(headerOrganisation), header.Get(headerExtension))
}

// requesterForCaller returns the requester for an authenticated caller that acts for an organisation. It rejects patients.
func requesterForCaller(caller access.Caller, ods, extension string) (Requester, error) {
	ods, extension, its := caller.ActsFor(ods, extension)
	q := Requester{Application: caller.Application, ODS: ods, Extension: extension}
	switch {
	case !its:
		return Requester{}, reject(403, "forbidden", CodeAccessDenied, access.OtherOrganisation)
	case !q.hasValidOrganisation():
		return Requester{}, reject(400, "invalid", CodeInvalidHeader, diagnosticsODSHeader)
	case caller.Mode == access.Patient, caller.Application == "":
		return Requester{}, q.noPermissionError()
	}
	return q, nil
}

// parseConnection parses NHSD-Connection-Metadata. It ignores the pointer types in it, which come from the stored
// permission instead.
func parseConnection(text string) (q Requester, ok bool) {
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil || v.Kind != fhir.KindObject {
		return Requester{}, false
	}
	q = Requester{Application: v.Get("nrl.app-id").Str(), ODS: v.Get("nrl.ods-code").Str(), Extension: v.Get("nrl.ods-code-extension").Str()}
	extension := v.Get("nrl.ods-code-extension")
	if q.Application == "" || !q.hasValidOrganisation() || extension != nil && extension.Kind != fhir.KindNull && extension.Kind != fhir.KindString {
		return Requester{}, false
	}
	flags := v.Get("nrl.permissions")
	if flags != nil && flags.Kind != fhir.KindArray && flags.Kind != fhir.KindNull {
		return Requester{}, false
	}
	for _, flag := range flags.List() {
		if flag.Kind != fhir.KindString {
			return Requester{}, false
		}
		q.allow(flag.Text)
	}
	return q, true
}

// The flags of a permission.
const (
	flagAllTypes      = service.AllPointerTypes
	flagKeepDates     = "audit-dates-from-payload"
	flagIgnoreMissing = "supersede-ignore-delete-fail"
)

// KnownFlags lists the flags that a permission may have.
func KnownFlags() []string { return []string{flagAllTypes, flagKeepDates, flagIgnoreMissing} }

// allow applies a permission flag, and ignores unknown ones.
func (q *Requester) allow(flag string) {
	switch flag {
	case flagAllTypes:
		q.AllTypes = true
	case flagKeepDates:
		q.KeepDates = true
	case flagIgnoreMissing:
		q.IgnoreMissing = true
	}
}

// maxOrganisationBytes leaves room for a UUID in a generated ID.
const maxOrganisationBytes = 27

// hasValidOrganisation reports whether the organisation is a valid ID prefix. A dot or hyphen in its code or extension would let it
// impersonate another organisation.
func (q Requester) hasValidOrganisation() bool {
	for _, c := range []byte(q.ODS + q.Extension) {
		if !isAlphanumeric(c) {
			return false
		}
	}
	return q.ODS != "" && len(q.Organisation()) <= maxOrganisationBytes
}

// noPermissionError returns the error for an organisation without any permitted type.
func (q Requester) noPermissionError() *RequestError {
	return reject(403, "forbidden", CodeAccessDenied, "Your organisation '"+q.ODS+
		"' does not have permission to access this resource. Contact the onboarding team.")
}
