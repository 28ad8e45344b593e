package access

import "time"

// Mode is how a caller was authenticated, in the words that error messages use.
type Mode string

// The access modes (demographics contract 1.4).
const (
	HealthcareWorker      Mode = "user-restricted"
	Application           Mode = "application-restricted"
	PrivilegedApplication Mode = "privileged-application-restricted"
	Patient               Mode = "patient-access"
)

// Caller is who makes a request, as the token says.
type Caller struct {
	Mode Mode `json:"mode"`
	// Application is the id of the calling application; request ids are scoped to it.
	Application string `json:"application,omitempty"`
	// Patient is the caller's own NHS number in patient access.
	Patient string `json:"patient,omitempty"`
	// IdentityProofing is the vector of trust in patient access, such as P9.Cp.Cd.
	IdentityProofing string `json:"identityProofing,omitempty"`
	// User is the user's id, and RoleIDs the ids of the roles that the user holds.
	User    string   `json:"user,omitempty"`
	RoleIDs []string `json:"roleIds,omitempty"`
	// Roles are role codes, such as R8000: those that the user acts in.
	Roles []string `json:"roles,omitempty"`
	// UserRoles are the roles of a user whom an identity provider vouched for to us. Activities
	// are those of the one that the user acts in, and Roleless says that it is none: both are
	// InRole's. The token of a user who has lost every role is Roleless itself: without UserRoles
	// alone, a gateway has checked the roles.
	UserRoles  []UserRole `json:"userRoles,omitempty"`
	Activities []string   `json:"-"`
	Roleless   bool       `json:"roleless,omitempty"`
	// Organisation is the ODS code of the caller's organisation.
	Organisation string   `json:"organisation,omitempty"`
	Scopes       []string `json:"scopes,omitempty"`
	// Privileged sources may record a formal death and other restricted data.
	Privileged bool `json:"privileged,omitempty"`
	// Attributes are the application's.
	Attributes Attributes `json:"attributes,omitempty"`
	// Certificate is the one over which alone the token is good, as Client.Over was told of it;
	// empty for any connection.
	Certificate string `json:"certificate,omitempty"`
	// If set, SMART restricts the token to reading some resource types of one service.
	SMART *SMARTGrant `json:"smart,omitempty"`
	// Ends is the number of the newest end of anybody's sessions when this user's began: a later one of the user's
	// ends them.
	Ends int64 `json:"ends,omitempty"`
	// Expires is when the token ends, by the cluster's clock; zero for one that does not.
	Expires time.Time `json:"expires,omitzero"`
}

// Proved reports whether a patient's identity was proved well enough: level P9 in one of the
// ways that demographics contract 1.4 lists.
func (c Caller) Proved() bool {
	switch c.IdentityProofing {
	case "P9.Cp.Cd", "P9.Cp.Ck", "P9.Cm":
		return true
	}
	return false
}
