package access

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
)

// tokenBytes is the number of random bytes in a token.
const tokenBytes = 24

// NewToken returns an opaque access token with 186 random bits. It contains a hyphen, so that [Sandbox] cannot mistake
// it for a made-up token once it has expired.
func NewToken(random io.Reader) (string, error) {
	var bits [tokenBytes]byte
	if _, err := io.ReadFull(random, bits[:]); err != nil {
		return "", fmt.Errorf("access: make a token: %w", err)
	}
	token := base64.RawURLEncoding.AppendEncode(nil, bits[:])
	token[len(token)/2] = '-'
	return string(token), nil
}

// smartPrefix starts every token from a SMART token endpoint. No other token contains a dot.
const smartPrefix = "smart."

// NewSMARTToken returns a new access token for a caller with a SMARTGrant.
func NewSMARTToken(random io.Reader) (string, error) {
	token, err := NewToken(random)
	return smartPrefix + token, err
}

// proxyPrefix starts the access tokens and session IDs of proxies. No other token contains a tilde.
const proxyPrefix = "proxy~"

// TokenFor returns the form in which a result of NewToken is issued to a caller.
func TokenFor(c Caller, token string) string {
	if c.IsProxy() {
		return proxyPrefix + token
	}
	return token
}

// TokenID returns the id under which a token is stored. It is a hash, so the stored data cannot be used to authenticate.
//
// The id of a SMART or proxy token keeps the prefix. Releases that would ignore the token's restrictions look up the
// bare hash, and therefore reject the token.
func TokenID(token string) string {
	sum := sha256.Sum256([]byte(token))
	for _, prefix := range [...]string{smartPrefix, proxyPrefix} {
		if strings.HasPrefix(token, prefix) {
			return prefix + hex.EncodeToString(sum[:])
		}
	}
	return hex.EncodeToString(sum[:])
}
