package access

import (
	"net/url"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// claimRoles is the claim of an id_token, and the member of a user info, that lists the user's roles.
const claimRoles = "nhsid_nrbac_roles"

// userPlace stands in Issuer.RolesURL for the user's id.
const userPlace = "{user}"

// RolesOf is where the issuer says which roles a user has now; empty where it cannot be asked.
func (i Issuer) RolesOf(user string) string {
	return strings.ReplaceAll(i.RolesURL, userPlace, strings.ReplaceAll(url.QueryEscape(user), "+", "%20"))
}

// RolesIn reads the roles that a user info lists. ok is false where the text is none of this user. One that names the
// user and no roles says that there are none.
func RolesIn(info []byte, of string) (roles []UserRole, ok bool) {
	v, err := fhir.ParseJSON(info)
	if err != nil || v.Kind != fhir.KindObject {
		return nil, false
	}
	listed, user := v.Get(claimRoles), v.Get("nhsid_useruid")
	none, named := listed == nil || listed.Kind == fhir.KindNull, user.Str() == of
	if user != nil && !named || none && !named || !none && listed.Kind != fhir.KindArray {
		return nil, false
	}
	return readRoles(v), true
}

// NoRole: the user may not go on, since the identity provider lists no role any more.
func NoRole() *TokenRefusal {
	return &TokenRefusal{401, "invalid_grant", "the user has no role any more"}
}

// StatedRoles are the roles of a healthcare worker that the identity provider stated last: in an id_token, whichever
// application it was for, or when it was asked.
type StatedRoles struct {
	// Issued is when it said so, in seconds since 1970.
	Issued int64      `json:"issued"`
	Roles  []UserRole `json:"roles"`
}

// StatedRoles are the roles that a verified id_token lists, and whose they are; nil where it says nothing of roles: it is
// about a patient, or the application did not ask the provider for them.
func (i Identity) StatedRoles(issuer Issuer, now time.Time) (user string, stated *StatedRoles) {
	listed := i.token.claims.Get(claimRoles)
	user = i.user()
	if issuer.Provider != CIS2 || user == "" || len(user) > maxNameBytes || listed == nil || listed.Kind != fhir.KindArray {
		return "", nil
	}
	stated = &StatedRoles{Issued: now.Unix(), Roles: readRoles(i.token.claims)} // as if new where there is no iat
	// An iat of the far future would outlast every later statement.
	latest := float64(now.Add(clocksDiffer).Unix())
	if iat := i.token.claims.Get("iat"); iat != nil && iat.Kind == fhir.KindNumber {
		if seconds, err := strconv.ParseFloat(iat.Text, 64); err == nil {
			stated.Issued = int64(min(max(seconds, 0), latest))
		}
	}
	return user, stated
}

// After is the newer of two statements, s where both are of one second: an older id_token that is exchanged late
// changes nothing.
func (s StatedRoles) After(before StatedRoles) StatedRoles {
	if s.Issued < before.Issued {
		return before
	}
	return s
}

// Refreshed is a session's caller with the roles that a refreshed token has, for every session of healthcare workers: those
// that the provider lists now where it was asked (nil where it was not), else those that it stated last (nil where that
// is not known), else those that the session has. A user whom a provider that was asked lists without roles may not go on;
// one who lost them by an id_token keeps a session in which nothing can be done that needs a role.
func (c Caller) Refreshed(asked, last *StatedRoles) (Caller, error) {
	switch {
	case c.Mode != HealthcareWorker:
		return c, nil
	case asked != nil && len(asked.Roles) == 0:
		return c, NoRole()
	case asked != nil:
		return c.holding(asked.Roles), nil
	case last != nil:
		return c.holding(last.Roles), nil
	}
	return c, nil
}

// BackOfficeRole is the role code of the national back office, whose users resolve what matching leaves open.
const BackOfficeRole = "R8015"
