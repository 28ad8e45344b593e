package access

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
)

// NewToken returns an opaque access token with 192 random bits.
func NewToken(random io.Reader) (string, error) {
	var bits [24]byte
	if _, err := io.ReadFull(random, bits[:]); err != nil {
		return "", fmt.Errorf("access: make a token: %w", err)
	}
	return base64.RawURLEncoding.EncodeToString(bits[:]), nil
}

// smartPrefix starts every token from a SMART token endpoint. No other token contains a dot.
const smartPrefix = "smart."

// NewSMARTToken returns a new access token for a caller with a SMARTGrant.
func NewSMARTToken(random io.Reader) (string, error) {
	token, err := NewToken(random)
	return smartPrefix + token, err
}

// TokenID returns the id under which a token is stored. It is a hash, so the stored data cannot be used to authenticate.
//
// The id of a SMART token keeps the prefix. Releases that would ignore the token's restrictions look up the bare hash,
// and therefore reject the token.
func TokenID(token string) string {
	sum := sha256.Sum256([]byte(token))
	if strings.HasPrefix(token, smartPrefix) {
		return smartPrefix + hex.EncodeToString(sum[:])
	}
	return hex.EncodeToString(sum[:])
}
