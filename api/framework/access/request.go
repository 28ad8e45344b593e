package access

import (
	"slices"
	"time"
)

// Grant says what a token is asked for with.
type Grant string

// The grants (contract section 6).
const (
	// GrantCredentials: the application's own signed assertion.
	GrantCredentials Grant = "client_credentials"
	// GrantExchange: beside it, what an identity provider says of a user.
	GrantExchange Grant = "urn:ietf:params:oauth:grant-type:token-exchange"
	// GrantRefresh: beside it, what a token of a user came with.
	GrantRefresh Grant = "refresh_token"
)

// The types of tokens (RFC 8693).
const (
	typeIDToken = "urn:ietf:params:oauth:token-type:id_token"
	// TypeAccessToken is what is given out: issued_token_type.
	TypeAccessToken = "urn:ietf:params:oauth:token-type:access_token"
)

// How long a user is known without being asked again, and how often a token may be made
// new in that time: more often than one ends.
const (
	SessionLife = 12 * time.Hour
	maxRefresh  = 500
)

// TokenRequest is a request for a token.
type TokenRequest struct {
	Grant Grant
	// Assertion is the application's; every grant has one.
	Assertion string
	// Subject is the id_token of GrantExchange, Refresh the refresh token of GrantRefresh.
	Subject, Refresh string
}

// ParseTokenRequest reads the form of a request for a token. A parameter that came several
// times is none.
func ParseTokenRequest(form map[string][]string) (TokenRequest, error) {
	value := func(name string) string {
		if len(form[name]) != 1 {
			return ""
		}
		return form[name][0]
	}
	q := TokenRequest{Grant: Grant(value("grant_type")), Assertion: value("client_assertion")}
	switch q.Grant {
	case GrantCredentials:
	case GrantExchange:
		q.Subject = value("subject_token")
	case GrantRefresh:
		q.Refresh = value("refresh_token")
	case "":
		if len(form["grant_type"]) < 2 {
			return TokenRequest{}, invalidRequest("grant_type is missing")
		}
		fallthrough
	default:
		return TokenRequest{}, &TokenRefusal{400, "unsupported_grant_type", "grant_type is invalid"}
	}
	switch {
	case q.Grant == GrantExchange && value("subject_token_type") != typeIDToken:
		return TokenRequest{}, invalidRequest("Missing or invalid subject_token_type - must be '" + typeIDToken + "'")
	case q.Grant == GrantExchange && q.Subject == "":
		return TokenRequest{}, invalidRequest("Missing subject_token")
	case q.Grant == GrantRefresh && q.Refresh == "":
		return TokenRequest{}, invalidRequest("Missing refresh_token")
	case value("client_assertion_type") != assertionType:
		return TokenRequest{}, invalidRequest("Missing or invalid client_assertion_type - must be '" + assertionType + "'")
	case q.Assertion == "":
		return TokenRequest{}, invalidRequest("Missing client_assertion")
	}
	return q, nil
}

// Session is what a refresh token makes new tokens of: the user whom an identity provider
// vouched for, until it ends. Each refresh token is good once.
type Session struct {
	// Caller is whom its tokens stand for.
	Caller Caller `json:"caller"`
	// Issuer is who vouched for that one: when it is not registered any more the session ends.
	Issuer string `json:"issuer"`
	// TokenID is of the one refresh token that is good now.
	TokenID string `json:"tokenId"`
	// Count is how many tokens were made since the first.
	Count int `json:"count"`
	// Expires is when the user has to be asked for again.
	Expires time.Time `json:"expires"`
}

// Renewed is the session after its refresh token, of that id, was given for a new token
// and another refresh token, of the id next. One that is not the newest was given before:
// then two have it, and neither is believed any more (ended). What the application may no
// more do for users, its sessions may no more either.
func (s Session) Renewed(app Client, tokenID, next string, now time.Time) (renewed Session, ended bool, err error) {
	switch {
	case s.Caller.Application != app.APIKey:
		return s, false, InvalidRefresh()
	case s.TokenID != tokenID:
		return s, true, InvalidRefresh()
	case !s.Expires.After(now) || s.Count >= maxRefresh:
		return s, true, InvalidRefresh()
	}
	s.TokenID, s.Count = next, s.Count+1
	s.Caller.Certificate, s.Caller.Attributes = app.certificate, app.Attributes
	s.Caller.Scopes = slices.DeleteFunc(slices.Clone(s.Caller.Scopes), func(scope string) bool { return !slices.Contains(app.Scopes, scope) })
	return s, false, nil
}

// Token is the caller of a token that the session makes now.
func (s Session) Token(now time.Time) Caller {
	c := s.Caller
	if c.Expires = now.Add(TokenLife); c.Expires.After(s.Expires) {
		c.Expires = s.Expires
	}
	return c
}

// InvalidRefresh: there is no such refresh token, or no more.
func InvalidRefresh() *TokenRefusal {
	return &TokenRefusal{401, "invalid_grant", "refresh_token is invalid"}
}
