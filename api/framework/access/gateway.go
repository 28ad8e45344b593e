package access

import (
	"context"
	"strings"
)

// Gateway reads the caller from headers set by an API gateway that has already verified the token. It trusts these
// headers, so the node must be reachable only through the gateway.
//
//	NHSD-Access-Mode                the access mode, such as user-restricted (required)
//	NHSD-Application-ID             the calling application (required)
//	NHSD-Identity-UUID              the user
//	NHSD-User-Role-IDs              the user's role IDs, comma-separated
//	NHSD-User-Roles                 the user's role codes, such as R8000
//	NHSD-NHS-Number                 the patient, in patient access
//	NHSD-Actor-NHS-Number           the proxy who acts for the patient, if any
//	NHSD-Vector-Of-Trust            how the patient's identity was verified
//	NHSD-End-User-Organisation-ODS  the organisation
//	NHSD-Scopes                     the token's scopes, space-separated
//	NHSD-Privileged-Source          true for sources that may record a formal death
//	Nhse-Pds-Custom-Attributes      the application's attributes, comma-separated
type Gateway struct{}

// gatewayProxy is an access mode that a gateway may send for a proxy instead of Patient. Releases that would ignore
// NHSD-Actor-NHS-Number reject it.
const gatewayProxy Mode = "proxy-access"

// Identify implements Authenticator.
func (Gateway) Identify(_ context.Context, header Headers) (Caller, error) {
	// Ignore attributes that this release does not know.
	var known Attributes
	for _, name := range list(header.Get("Nhse-Pds-Custom-Attributes"), ",") {
		if one := (Attributes{Attribute(name)}); one.known() {
			known = append(known, one...)
		}
	}
	caller := Caller{
		Mode:             Mode(header.Get("NHSD-Access-Mode")),
		Application:      header.Get("NHSD-Application-ID"),
		User:             header.Get("NHSD-Identity-UUID"),
		RoleIDs:          list(header.Get("NHSD-User-Role-IDs"), ","),
		Roles:            list(header.Get("NHSD-User-Roles"), ","),
		Patient:          header.Get("NHSD-NHS-Number"),
		IdentityProofing: header.Get("NHSD-Vector-Of-Trust"),
		Organisation:     header.Get("NHSD-End-User-Organisation-ODS"),
		Privileged:       header.Get("NHSD-Privileged-Source") == "true",
		Attributes:       known,
	}
	proxy, acting := header("NHSD-Actor-NHS-Number")
	if caller.Mode == gatewayProxy {
		caller.Mode, acting = Patient, true
	}
	caller.Proxy = proxy
	switch {
	case caller.Mode == "":
		return Caller{}, &AuthError{"Missing Authorization header"}
	case !caller.Mode.Known() || caller.Application == "" || caller.Mode == Patient && caller.Patient == "":
		return Caller{}, InvalidToken()
	case acting && (proxy == "" || caller.Mode != Patient):
		return Caller{}, InvalidToken()
	}
	return caller.WithScopes(list(header.Get("NHSD-Scopes"), " ")), nil
}

// IsIdentityHeader reports whether a lower-case header name carries the caller's identity from a gateway. This includes
// headers that services read directly.
func IsIdentityHeader(name string) bool {
	switch name {
	case "nhsd-access-mode", "nhsd-application-id", "nhsd-identity-uuid", "nhsd-user-role-ids", "nhsd-user-roles", "nhsd-nhs-number",
		"nhsd-vector-of-trust", "nhsd-end-user-organisation-ods", "nhsd-end-user-organisation", "nhsd-scopes", "nhsd-privileged-source",
		"nhse-pds-custom-attributes", "nhsd-asid", "nhsd-connection-metadata", "nhsd-client-rp-details", "nhsd-correlation-id",
		"nhsd-actor-nhs-number":
		return true
	}
	return false
}

// Known reports whether m is a defined mode.
func (m Mode) Known() bool {
	switch m {
	case HealthcareWorker, Application, PrivilegedApplication, Patient:
		return true
	}
	return false
}

// maxListed limits the length of lists such as roles and scopes.
const maxListed = 100

// list splits a header's value; empty items are left out.
func list(value, separator string) []string {
	var items []string
	for item := range strings.SplitSeq(value, separator) {
		if item = strings.TrimSpace(item); item != "" && len(items) < maxListed {
			items = append(items, item)
		}
	}
	return items
}
