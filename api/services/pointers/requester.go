package pointers

import (
	"errors"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// Requester is the application and the organisation on whose behalf it asks.
type Requester struct {
	// Application is the application's id.
	Application string
	// ODS is the organisation's code, Extension its suffix or "".
	ODS, Extension string
	// Types are the permitted types, system|code. Permitted fills them in.
	Types []string
	// AllTypes permits every known type, whatever the store says.
	AllTypes bool
	// KeepDates keeps the date that a pointer came with (audit-dates-from-payload).
	KeepDates bool
	// IgnoreMissing supersedes whatever the target is (supersede-ignore-delete-fail).
	IgnoreMissing bool
}

// Organisation is ODS, or ODS.EXT: what ids begin with and custodians are.
func (q Requester) Organisation() string {
	if q.Extension == "" {
		return q.ODS
	}
	return q.ODS + "." + q.Extension
}

// may reports whether the type is permitted.
func (q Requester) may(key string) bool { return slices.Contains(q.Types, key) }

// The headers that the gateway in front of the service sets (contract 2.2).
const (
	headerRequestID     = "X-Request-Id"
	headerCorrelationID = "Nhsd-Correlation-Id"
	headerConnection    = "Nhsd-Connection-Metadata"
	headerClient        = "Nhsd-Client-Rp-Details"
)

// ParseRequester reads who asks from the headers, in the order of contract 2.2.
// What the requester may do is not known yet: see Permitted.
func ParseRequester(header access.Headers) (Requester, error) {
	switch {
	case header.Get(headerRequestID) == "":
		return Requester{}, refuse(400, "invalid", CodeInvalidHeader, "The X-Request-Id header is missing or invalid")
	case header.Get(headerCorrelationID) == "":
		return Requester{}, refuse(400, "invalid", CodeInvalidHeader, "The NHSD-Correlation-Id header is missing or invalid")
	}
	q, ok := parseConnection(header.Get(headerConnection))
	client, err := fhir.ParseJSON([]byte(header.Get(headerClient)))
	if !ok || err != nil || strings.TrimSpace(client.Get("developer.app.name").Str()) == "" || client.Get("developer.app.id").Str() == "" {
		return Requester{}, refuse(401, "invalid", CodeInvalidHeader,
			"Unable to parse metadata about the requesting application. Contact the onboarding team.")
	}
	return q, nil
}

// The headers that a client sends which no gateway stands in front of.
const (
	headerAuthorization  = "Authorization"
	headerOrganisation   = "Nhsd-End-User-Organisation-Ods"
	headerExtension      = "Nhsd-End-User-Organisation"
	diagnosticsODSHeader = "The NHSD-End-User-Organisation-ODS header is missing or invalid"
)

// IsExternal reports whether the headers are a client's own, with a token, and none that
// a gateway adds.
func IsExternal(header access.Headers) bool {
	return header.Get(headerAuthorization) != "" && header.Get(headerCorrelationID) == "" &&
		header.Get(headerConnection) == "" && header.Get(headerClient) == ""
}

// ParseExternal reads who asks from a client's own headers: the application is its
// token's, the organisation what it says (contract 2.2). Both together are what a
// permission is given to.
func ParseExternal(header access.Headers, identify func() (access.Caller, error)) (Requester, error) {
	if header.Get(headerRequestID) == "" {
		return Requester{}, refuse(400, "invalid", CodeInvalidHeader, "The X-Request-Id header is missing or invalid")
	}
	caller, err := identify()
	var refusal *access.Refusal
	switch {
	case errors.As(err, &refusal):
		return Requester{}, refuse(401, "forbidden", CodeAccessDenied, refusal.Reason)
	case err != nil:
		return Requester{}, err
	case caller.Roleless:
		return Requester{}, refuse(400, "invalid", CodeInvalidHeader, "The NHSD-Session-URID header is missing or invalid")
	}
	return OfCaller(caller, header.Get(headerOrganisation), header.Get(headerExtension))
}

// OfCaller is the requester that an identified caller is on behalf of the organisation that the headers name.
// A patient is none.
func OfCaller(caller access.Caller, ods, extension string) (Requester, error) {
	ods, extension, its := caller.ActsFor(ods, extension)
	q := Requester{Application: caller.Application, ODS: ods, Extension: extension}
	switch {
	case !its:
		return Requester{}, refuse(403, "forbidden", CodeAccessDenied, access.OtherOrganisation)
	case !q.isNamed():
		return Requester{}, refuse(400, "invalid", CodeInvalidHeader, diagnosticsODSHeader)
	case caller.Mode == access.Patient, caller.Application == "":
		return Requester{}, q.mayNothing()
	}
	return q, nil
}

// parseConnection reads NHSD-Connection-Metadata. The list of pointer types in it is
// not looked at: what an organisation may see is ours to know.
func parseConnection(text string) (q Requester, ok bool) {
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil || v.Kind != fhir.KindObject {
		return Requester{}, false
	}
	q = Requester{Application: v.Get("nrl.app-id").Str(), ODS: v.Get("nrl.ods-code").Str(), Extension: v.Get("nrl.ods-code-extension").Str()}
	extension := v.Get("nrl.ods-code-extension")
	if q.Application == "" || !q.isNamed() || extension != nil && extension.Kind != fhir.KindNull && extension.Kind != fhir.KindString {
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
	flagAllTypes      = "allow-all-pointer-types"
	flagKeepDates     = "audit-dates-from-payload"
	flagIgnoreMissing = "supersede-ignore-delete-fail"
)

// KnownFlags lists the flags that a permission may have.
func KnownFlags() []string { return []string{flagAllTypes, flagKeepDates, flagIgnoreMissing} }

// allow takes a flag of contract 2.3; others say nothing to this service.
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

// maxOrganisationBytes leaves a server's id its UUID (contract 2.4).
const maxOrganisationBytes = 27

// isNamed reports whether the organisation is one that ids can begin with. A dot or a hyphen
// in its code or extension would let one pass for another.
func (q Requester) isNamed() bool {
	for _, c := range []byte(q.ODS + q.Extension) {
		if !isAlphanumeric(c) {
			return false
		}
	}
	return q.ODS != "" && len(q.Organisation()) <= maxOrganisationBytes
}

// mayNothing is answered to an organisation without any permitted type.
func (q Requester) mayNothing() error {
	return refuse(403, "forbidden", CodeAccessDenied, "Your organisation '"+q.ODS+
		"' does not have permission to access this resource. Contact the onboarding team.")
}
