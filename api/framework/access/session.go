package access

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"time"
)

// SessionLife is the time after which a user must sign in again. maxRefresh limits the refreshes of a session, well
// above the number that token expiry requires.
const (
	SessionLife = 12 * time.Hour
	maxRefresh  = 500
)

// Session is a user's sign-in, from which single-use refresh tokens obtain new access tokens.
//
// A refresh is identified by its token and its request ID, and may arrive any number of times:
//
//   - The first attempt replaces the token. The next token is derived from the attempt and a stored salt.
//   - A later attempt derives the same token, so the client may keep the response to any of them.
//   - An attempt that arrives after the next refresh is rejected, and changes nothing.
//
// Any other use of a replaced token indicates theft, and ends the session. The stored fields alone yield no token, and
// neither does a replaced token with its request ID.
type Session struct {
	// Caller is the identity that the session's tokens carry. Its scopes are in the form in which they are registered.
	Caller Caller `json:"caller"`
	// Issuer is the identity provider. Unregistering it ends the session.
	Issuer string `json:"issuer"`
	// TokenID identifies the only valid refresh token.
	TokenID string `json:"tokenId"`
	// Count is the number of refreshes so far.
	Count int `json:"count"`
	// Expires is when the user must sign in again.
	Expires time.Time `json:"expires"`
	// Salt is that of the attempt that produced the valid refresh token.
	Salt string `json:"salt,omitempty"`
	// Refreshes holds the digest of each refresh so far.
	Refreshes []byte `json:"refreshes,omitempty"`
}

// Refresh is one attempt to refresh a session.
type Refresh struct {
	// Secret is the secret part of the refresh token.
	Secret string
	// RequestID is the same for all attempts of one refresh. It must not be empty.
	RequestID string
	// Salt is random, and differs for each attempt.
	Salt string
}

// refreshDigestBytes is the length of a refresh's digest. A collision would only leave a reuse of a token unnoticed.
const refreshDigestBytes = 8

func (r Refresh) sum(purpose string) []byte {
	mac := hmac.New(sha256.New, []byte(r.Secret))
	mac.Write([]byte(purpose + "\x00" + r.RequestID))
	return mac.Sum(nil)
}

func (r Refresh) digest() []byte { return r.sum("digest")[:refreshDigestBytes] }

// NextSecret returns the secret of the refresh token that r has obtained, given the session that Renew returned.
func (s Session) NextSecret(r Refresh) string {
	return base64.RawURLEncoding.EncodeToString(r.sum("secret " + s.Salt)[:tokenBytes])
}

// Accepts reports whether r has the valid refresh token, or repeats the refresh that produced it.
func (s Session) Accepts(r Refresh) bool {
	return s.TokenID == TokenID(r.Secret) || s.Salt != "" && s.TokenID == TokenID(s.NextSecret(r))
}

// hasSeen reports whether an attempt of the same refresh as r has succeeded.
func (s Session) hasSeen(r Refresh) bool {
	digest := r.digest()
	for seen := range slices.Chunk(s.Refreshes, refreshDigestBytes) {
		if bytes.Equal(seen, digest) {
			return true
		}
	}
	return false
}

// Renew returns the session after an attempt to refresh it, without any scopes that the application has lost. If it
// rejects the attempt, ended reports whether the session must be deleted.
func (s Session) Renew(app Client, r Refresh, now time.Time) (renewed Session, ended bool, err error) {
	first := s.TokenID == TokenID(r.Secret)
	switch {
	case s.Caller.Application != app.APIKey:
		return s, false, InvalidRefresh()
	case !s.Accepts(r):
		return s, !s.hasSeen(r), InvalidRefresh()
	case !s.Expires.After(now), first && s.Count >= maxRefresh:
		return s, true, InvalidRefresh()
	}
	if first {
		s.Salt = r.Salt
		s.TokenID = TokenID(s.NextSecret(r))
		s.Refreshes = slices.Concat(s.Refreshes, r.digest())
		s.Count++
	}
	s.Caller.Certificate, s.Caller.Attributes = app.certificate, app.Attributes
	s.Caller.Credential = app.credential // a session continues with the application's next key
	lost := func(scope string) bool { return !slices.Contains(app.Scopes, scope) }
	s.Caller.Scopes = slices.DeleteFunc(slices.Clone(s.Caller.Scopes), lost)
	return s, false, nil
}

// Logins returns the logins on which the session depends. A session that release 0.10 stored names only its issuer.
func (s Session) Logins() []Login {
	if len(s.Caller.Logins) == 0 && s.Issuer != "" {
		return []Login{{Issuer: s.Issuer}}
	}
	return s.Caller.Logins
}

// Token returns the caller for a new access token, which expires no later than the session.
func (s Session) Token(now time.Time) Caller {
	c := s.Caller.WithPermissions()
	c.Revocable, c.Logins = true, s.Logins()
	if c.Expires = now.Add(TokenLife); c.Expires.After(s.Expires) {
		c.Expires = s.Expires
	}
	return c
}

// InvalidRefresh returns the error for an unknown, used or expired refresh token.
func InvalidRefresh() *TokenError {
	return &TokenError{401, "invalid_grant", "refresh_token is invalid"}
}
