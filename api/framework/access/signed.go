package access

import (
	"crypto"
	"encoding/base64"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"vertebra/api/fhir"
)

// signedToken is a well-formed JWT (RFC 7519). Its header and claims are untrusted until signedBy has returned true.
type signedToken struct {
	text           string
	header, claims *fhir.Value
}

// parseSigned decodes the header and the claims of a JWT without verifying it. Both must be JSON objects without
// duplicate fields, and all three parts must be canonical base64url.
//
// The token endpoint names the first wrong field in a fixed order, before it knows the key. go-jose rejects a token with
// a wrong header as a whole, so the fields are decoded here and go-jose only runs in signedBy.
func parseSigned(text string) (signedToken, bool) {
	parts := strings.Split(text, ".")
	if len(text) > maxAssertionBytes || len(parts) != 3 {
		return signedToken{}, false
	}
	decoded := make([][]byte, len(parts))
	for i, part := range parts {
		var err error
		if decoded[i], err = base64.RawURLEncoding.Strict().DecodeString(part); err != nil || strings.ContainsAny(part, "\r\n") {
			return signedToken{}, false
		}
	}
	header, errHeader := fhir.ParseJSON(decoded[0])
	claims, errClaims := fhir.ParseJSON(decoded[1])
	if errHeader != nil || errClaims != nil || header.Kind != fhir.KindObject || claims.Kind != fhir.KindObject {
		return signedToken{}, false
	}
	return signedToken{text, header, claims}, true
}

// algorithm returns the algorithm that the token's header names.
func (t signedToken) algorithm() jose.SignatureAlgorithm {
	return jose.SignatureAlgorithm(t.header.Get("alg").Str())
}

// signedBy reports whether the token was signed with the key. A key in the token's own header is never used.
func (t signedToken) signedBy(key crypto.PublicKey) bool {
	signature, err := jose.ParseSignedCompact(t.text, allAlgorithms())
	if err == nil {
		_, err = signature.Verify(key)
	}
	return err == nil
}

// hasAudience reports whether accept returns true for the aud claim, or for one of its values if it is a list.
func (t signedToken) hasAudience(accept func(string) bool) bool {
	audiences := []*fhir.Value{t.claims.Get("aud")}
	if claim := audiences[0]; claim != nil && claim.Kind == fhir.KindArray {
		audiences = claim.Items
	}
	return slices.ContainsFunc(audiences, func(aud *fhir.Value) bool { return accept(aud.Str()) })
}

// claimState classifies the value of a numeric claim.
type claimState uint8

const (
	isMissing claimState = iota
	isInteger
	isOther
)

// expiry parses an exp claim in whole Unix seconds. Integers out of range are clamped, not treated as malformed.
func expiry(claim *fhir.Value) (time.Time, claimState) {
	if claim == nil {
		return time.Time{}, isMissing
	}
	digits := strings.TrimPrefix(claim.Text, "-")
	if claim.Kind != fhir.KindNumber || digits == "" || strings.Trim(digits, "0123456789") != "" {
		return time.Time{}, isOther
	}
	seconds, err := strconv.ParseInt(claim.Text, 10, 64)
	const most = math.MaxInt64 / int64(time.Second) // avoids overflow in time arithmetic
	if err != nil || seconds > most {
		seconds = most
		if claim.Text[0] == '-' {
			seconds = 0
		}
	}
	return time.Unix(max(seconds, 0), 0), isInteger
}

// maxClockSkew is how far a signer's clock may be ahead of the cluster's.
const maxClockSkew = 10 * time.Second

// checkNotBefore returns the reason why the nbf claim (RFC 7519, section 4.1.5) makes the token invalid, or "" if the claim is
// absent or acceptable. Unlike exp, nbf may be fractional, because third-party providers may send it so.
func (t signedToken) checkNotBefore(now time.Time) string {
	claim := t.claims.Get("nbf")
	if claim == nil {
		return ""
	}
	seconds, err := strconv.ParseFloat(claim.Text, 64)
	switch {
	case claim.Kind != fhir.KindNumber || err != nil && !errors.Is(err, strconv.ErrRange):
		return "must be a number"
	case seconds > float64(now.Add(maxClockSkew).Unix()):
		return "JWT is not valid yet"
	}
	return ""
}
