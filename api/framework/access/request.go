package access

import (
	"slices"
	"time"
)

// Grant is an OAuth grant type.
type Grant string

// The supported grant types. Each requires a client assertion.
const (
	// GrantCredentials requests a token for the application itself.
	GrantCredentials Grant = "client_credentials"
	// GrantExchange exchanges a user's ID token for an access token.
	GrantExchange Grant = "urn:ietf:params:oauth:grant-type:token-exchange"
	// GrantRefresh exchanges a refresh token for a new access token.
	GrantRefresh Grant = "refresh_token"
)

// The types of tokens (RFC 8693).
const (
	typeIDToken = "urn:ietf:params:oauth:token-type:id_token"
	// TypeAccessToken is the issued_token_type of a token exchange.
	TypeAccessToken = "urn:ietf:params:oauth:token-type:access_token"
)

// SessionLife is the time after which a user must sign in again. maxRefresh limits the refreshes of a session, well
// above the number that token expiry requires.
const (
	SessionLife = 12 * time.Hour
	maxRefresh  = 500
)

// TokenRequest is a request for a token.
type TokenRequest struct {
	Grant Grant
	// Assertion is the client assertion, which every grant requires.
	Assertion string
	// Subject is the id_token of GrantExchange, Refresh the refresh token of GrantRefresh.
	Subject, Refresh string
}

// ParseTokenRequest parses the form of a token request. A repeated parameter counts as invalid.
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
		return TokenRequest{}, &TokenError{400, "unsupported_grant_type", "grant_type is invalid"}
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

// Session is a user's sign-in, from which single-use refresh tokens obtain new access tokens.
type Session struct {
	// Caller is the identity that the session's tokens carry.
	Caller Caller `json:"caller"`
	// Issuer is the identity provider. Unregistering it ends the session.
	Issuer string `json:"issuer"`
	// TokenID identifies the only valid refresh token.
	TokenID string `json:"tokenId"`
	// Count is the number of refreshes so far.
	Count int `json:"count"`
	// Expires is when the user must sign in again.
	Expires time.Time `json:"expires"`
}

// Renew returns the session with the refresh token tokenID replaced by next, and without any scopes that the
// application has lost. It reports ended if the session has expired, or if tokenID is not the current token, because
// reuse indicates theft.
func (s Session) Renew(app Client, tokenID, next string, now time.Time) (renewed Session, ended bool, err error) {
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

// Token returns the caller for a new access token, which expires no later than the session.
func (s Session) Token(now time.Time) Caller {
	c := s.Caller
	if c.Expires = now.Add(TokenLife); c.Expires.After(s.Expires) {
		c.Expires = s.Expires
	}
	return c
}

// InvalidRefresh returns the error for an unknown, used or expired refresh token.
func InvalidRefresh() *TokenError {
	return &TokenError{401, "invalid_grant", "refresh_token is invalid"}
}
