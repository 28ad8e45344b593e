package access

import "time"

// Mode is the way in which a caller was authenticated. Its values appear in error messages.
type Mode string

// The access modes.
const (
	HealthcareWorker      Mode = "user-restricted"
	Application           Mode = "application-restricted"
	PrivilegedApplication Mode = "privileged-application-restricted"
	Patient               Mode = "patient-access"
)

// Caller is the authenticated identity behind a request.
type Caller struct {
	Mode Mode `json:"mode"`
	// Application is the id of the calling application; request ids are scoped to it.
	Application string `json:"application,omitempty"`
	// Patient is the NHS number of the patient whose records the caller may use in patient access.
	Patient string `json:"patient,omitempty"`
	// If set, Proxy is the NHS number of the person who acts for Patient. See [Rule.Proxy].
	Proxy string `json:"proxy,omitempty"`
	// IdentityProofing is the vector of trust in patient access, such as P9.Cp.Cd.
	IdentityProofing string `json:"identityProofing,omitempty"`
	// User is the user's id, and RoleIDs the ids of the roles that the user holds.
	User    string   `json:"user,omitempty"`
	RoleIDs []string `json:"roleIds,omitempty"`
	// Roles holds the codes of the user's active roles, such as R8000.
	Roles []string `json:"roles,omitempty"`
	// UserRoles holds the roles from the identity provider. InRole sets Activities to those of the selected role, or
	// sets Roleless if none is selected. Roleless is also stored in the token of a user with no roles left, because an
	// empty UserRoles alone means that a gateway has checked the roles.
	UserRoles  []UserRole `json:"userRoles,omitempty"`
	Activities []string   `json:"-"`
	Roleless   bool       `json:"roleless,omitempty"`
	// Organisation is the ODS code of the caller's organisation.
	Organisation string   `json:"organisation,omitempty"`
	Scopes       []string `json:"scopes,omitempty"`
	// Mailboxes lists the mailboxes that the scopes open. See [Caller.HasMailbox].
	Mailboxes []string `json:"mailboxes,omitempty"`
	// Revocable is set if the rights come from the application's registration, and not from a gateway or a persona. They
	// then last only as long as it grants them; see [Caller.Within].
	Revocable bool `json:"revocable,omitempty"`
	// Credential is the application's credential that obtained a revocable token. Logins holds the identity provider of
	// its user, followed by that of a proxy. The token ends when a registration loses one of them.
	Credential Credential `json:"credential,omitempty"`
	Logins     []Login    `json:"logins,omitempty"`
	// If set, Mailbox is the mailbox that this request addresses with a token. It is only for the audit entry.
	Mailbox string `json:"-"`
	// Privileged sources may record a formal death and other restricted data.
	Privileged bool `json:"privileged,omitempty"`
	// Attributes holds the application's attributes.
	Attributes Attributes `json:"attributes,omitempty"`
	// If set, Certificate is the hash of the client certificate to which the token is bound.
	Certificate string `json:"certificate,omitempty"`
	// If set, SMART restricts the token to reading some resource types of one service.
	SMART *SMARTGrant `json:"smart,omitempty"`
	// Ends is the sequence number of the newest session revocation, for any user, when this session began. A revocation
	// of this user with a higher number ends the session.
	Ends int64 `json:"ends,omitempty"`
	// Expires is the token's expiry time on the cluster's clock. Zero means that it never expires.
	Expires time.Time `json:"expires,omitzero"`
}

// IdentityVerified reports whether a patient's identity was verified to level P9 with an accepted vector of trust.
func (c Caller) IdentityVerified() bool {
	switch c.IdentityProofing {
	case "P9.Cp.Cd", "P9.Cp.Ck", "P9.Cm":
		return true
	}
	return false
}
