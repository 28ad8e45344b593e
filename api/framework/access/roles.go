package access

import (
	"net/url"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// claimRoles is the field that lists a user's roles in an ID token or a userinfo response.
const claimRoles = "nhsid_nrbac_roles"

// userPlaceholder is the placeholder for the user's ID in Issuer.RolesURL.
const userPlaceholder = "{user}"

// RolesURLFor returns the URL of a user's current roles, or "" if the issuer has no RolesURL.
func (i Issuer) RolesURLFor(user string) string {
	return strings.ReplaceAll(i.RolesURL, userPlaceholder, strings.ReplaceAll(url.QueryEscape(user), "+", "%20"))
}

// ParseUserInfoRoles parses the roles in a userinfo response. It returns false if the response is malformed or describes another
// user. A response that names the user but omits the list means that the user has no roles.
func ParseUserInfoRoles(info []byte, of string) (roles []UserRole, ok bool) {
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

// noRole returns the error for a refresh by a user for which the identity provider lists no roles.
func noRole() *TokenError {
	return &TokenError{401, "invalid_grant", "the user has no role any more"}
}

// StatedRoles is a healthcare worker's role list at one point in time. It comes from the provider's RolesURL, or from
// an ID token for any application.
type StatedRoles struct {
	// Issued is when the provider issued the list, in Unix seconds.
	Issued int64      `json:"issued"`
	Roles  []UserRole `json:"roles"`
}

// StatedRoles returns the user and the roles of a verified ID token. stated is nil if the token has no role list,
// because it is a patient's or the application did not request roles.
func (i Identity) StatedRoles(issuer Issuer, now time.Time) (user string, stated *StatedRoles) {
	listed := i.token.claims.Get(claimRoles)
	user = i.user()
	if issuer.Provider != CIS2 || user == "" || len(user) > maxNameBytes || listed == nil || listed.Kind != fhir.KindArray {
		return "", nil
	}
	stated = &StatedRoles{Issued: now.Unix(), Roles: readRoles(i.token.claims)} // without iat, treat the token as new
	// Cap iat, because a far-future value would override every later list.
	latest := float64(now.Add(maxClockSkew).Unix())
	if iat := i.token.claims.Get("iat"); iat != nil && iat.Kind == fhir.KindNumber {
		if seconds, err := strconv.ParseFloat(iat.Text, 64); err == nil {
			stated.Issued = int64(min(max(seconds, 0), latest))
		}
	}
	return user, stated
}

// Newest returns the newer of two role lists, preferring s in a tie. An old ID token that is exchanged late therefore
// has no effect.
func (s StatedRoles) Newest(before StatedRoles) StatedRoles {
	if s.Issued < before.Issued {
		return before
	}
	return s
}

// Refreshed returns a healthcare worker with the roles for a refreshed token. It uses asked, the list just fetched from
// the provider; if that is nil, last, the newest stored list; and otherwise the session's roles.
//
// If asked is empty, the refresh fails. If last is empty, the session continues but cannot perform operations that need
// a role.
func (c Caller) Refreshed(asked, last *StatedRoles) (Caller, error) {
	switch {
	case c.Mode != HealthcareWorker:
		return c, nil
	case asked != nil && len(asked.Roles) == 0:
		return c, noRole()
	case asked != nil:
		return c.withRoles(asked.Roles), nil
	case last != nil:
		return c.withRoles(last.Roles), nil
	}
	return c, nil
}

// BackOfficeRole is the role code of the national back office, which resolves uncertain patient matches.
const BackOfficeRole = "R8015"
