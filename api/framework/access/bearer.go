package access

import (
	"context"
	"strings"
)

// Tokens stores access tokens by their [TokenID], never in plain text. Implementations must be safe for concurrent use.
type Tokens interface {
	// PutToken stores the caller for a token. Once it returns nil, Token finds the caller on every node.
	PutToken(ctx context.Context, id string, caller Caller) error
	// Token returns the caller of a token, or false when there is no such token.
	Token(ctx context.Context, id string) (Caller, bool, error)
}

// bearer extracts the token from an Authorization header. Its error texts are part of the API.
func bearer(authorization string) (string, error) {
	scheme, token, _ := strings.Cut(strings.TrimSpace(authorization), " ")
	token = strings.TrimSpace(token)
	switch {
	case scheme == "":
		return "", &AuthError{"Empty Authorization header"}
	case !strings.EqualFold(scheme, "Bearer"):
		if len(scheme) > maxSchemeBytes {
			scheme = strings.ToValidUTF8(scheme[:maxSchemeBytes], "") + "..."
		}
		return "", &AuthError{"Invalid token type '" + scheme + "', must be 'Bearer'"}
	case token == "":
		return "", &AuthError{"Missing access token"}
	}
	return token, nil
}

// maxSchemeBytes limits how much of a scheme an error quotes. If a client omits the scheme, its token takes that
// position, and a prefix this short is useless to an attacker.
const maxSchemeBytes = 16

// Sandbox authenticates like the public NHS sandbox. It accepts issued tokens. A request with no Authorization header,
// or with any token made of letters and digits, is treated as a healthcare worker's.
type Sandbox struct {
	Tokens Tokens
}

// Identify implements Authenticator.
func (s Sandbox) Identify(ctx context.Context, header Headers) (Caller, error) {
	authorization, sent := header("Authorization")
	if !sent {
		return healthcareWorker(), nil
	}
	token, err := bearer(authorization)
	if err != nil {
		return Caller{}, err
	}
	caller, ok, err := s.Tokens.Token(ctx, TokenID(token))
	switch {
	case err != nil:
		return Caller{}, err
	case ok:
		return caller.InRole(header.Get(headerRole)), nil
	case isSandboxToken(token):
		return healthcareWorker(), nil
	}
	return Caller{}, InvalidToken()
}

// IssuedOnly returns an authenticator that accepts only issued tokens. The public sandbox is lenient only for demographics.
func (s Sandbox) IssuedOnly() Authenticator { return issuedOnly{s.Tokens} }

type issuedOnly struct{ tokens Tokens }

// headerRole names the role that a user acts in.
const headerRole = "NHSD-Session-URID"

// Identify implements Authenticator. It selects the role that the request names.
func (k issuedOnly) Identify(ctx context.Context, header Headers) (Caller, error) {
	authorization, sent := header("Authorization")
	if !sent {
		return Caller{}, &AuthError{"Missing Authorization header"}
	}
	token, err := bearer(authorization)
	if err != nil {
		return Caller{}, err
	}
	caller, ok, err := k.tokens.Token(ctx, TokenID(token))
	if err == nil && !ok {
		err = InvalidToken()
	}
	return caller.InRole(header.Get(headerRole)), err
}

// isSandboxToken reports whether the public sandbox would accept token: letters and digits, at least one of each, with at
// most one inner underscore.
func isSandboxToken(token string) bool {
	const longest = 256
	if len(token) > longest {
		return false
	}
	words := strings.Split(token, "_")
	letter, digit := false, false
	for _, word := range words {
		if word == "" {
			return false
		}
		for _, c := range []byte(word) {
			switch {
			case c >= '0' && c <= '9':
				digit = true
			case c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z':
				letter = true
			default:
				return false
			}
		}
	}
	return len(words) <= 2 && letter && digit
}
