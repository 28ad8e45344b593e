package access

import (
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// The type and limits of a client assertion.
const (
	assertionType     = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
	maxAssertionBytes = 16 << 10
	assertionLife     = 5*time.Minute + maxClockSkew
)

// TokenLife is the lifetime of an access token, one second short of the advertised ten minutes.
const TokenLife = 599 * time.Second

// TokenError is an OAuth error response from a token endpoint.
type TokenError struct {
	Status int
	// Code and Description are the error and error_description fields.
	Code, Description string
}

// Error implements error.
func (r *TokenError) Error() string { return "access: no token: " + r.Code }

func invalidRequest(description string) *TokenError {
	return &TokenError{400, "invalid_request", description}
}

func unauthorised(description string) *TokenError {
	return &TokenError{401, "invalid_request", description}
}

func malformedAssertion() *TokenError { return invalidRequest("Malformed JWT in client_assertion") }

// ReusedAssertion returns the error for an assertion whose jti has already been used.
func ReusedAssertion() *TokenError {
	return invalidRequest("Non-unique 'jti' claim in client_assertion JWT")
}

// Assertion is a well-formed client assertion. Its contents are untrusted until Verify succeeds.
type Assertion struct {
	keyID string
	// APIKey is the iss claim, and ID the jti claim.
	APIKey, ID string
	// Expires is the exp claim.
	Expires time.Time
	token   signedToken
	// smart is set for an assertion that was sent to a SMART token endpoint.
	smart bool
}

// ParseAssertion parses a client assertion for the platform's token endpoint, which accepts RS512 only. It makes the
// checks that need only the assertion and the time. Clients rely on their order and on their error texts.
//
// The kid must name a registered key. Keys and key URLs in the header are never used, and crit is rejected.
func ParseAssertion(text string, now time.Time) (Assertion, error) {
	return parseAssertion(text, now, false)
}

// ParseSMARTAssertion is ParseAssertion for a SMART Backend Services token endpoint, which also accepts RS384 and ES384.
// Verify rejects such an assertion if its jku header differs from the application's registered JWKS URL.
func ParseSMARTAssertion(text string, now time.Time) (Assertion, error) {
	return parseAssertion(text, now, true)
}

func parseAssertion(text string, now time.Time, smart bool) (Assertion, error) {
	token, ok := parseSigned(text)
	if !ok {
		return Assertion{}, malformedAssertion()
	}
	header, claims := token.header, token.claims
	expires, state := expiry(claims.Get("exp"))
	switch {
	case smart && !slices.Contains(applicationAlgorithms(), token.algorithm()):
		return Assertion{}, invalidRequest("Invalid 'alg' header in client_assertion JWT - unsupported JWT algorithm - must be 'RS384', 'ES384' or 'RS512'")
	case !smart && token.algorithm() != jose.RS512:
		return Assertion{}, invalidRequest("Invalid 'alg' header in client_assertion JWT - unsupported JWT algorithm - must be 'RS512'")
	case state == isInteger && !expires.After(now):
		return Assertion{}, invalidRequest("Invalid 'exp' claim in client_assertion JWT - JWT has expired")
	case header.Get("kid").Str() == "":
		return Assertion{}, invalidRequest("Missing 'kid' header in client_assertion JWT")
	case header.Get("typ").Str() != "JWT":
		return Assertion{}, invalidRequest("Invalid 'typ' header in client_assertion JWT - must be 'JWT'")
	case state == isMissing:
		return Assertion{}, invalidRequest("Missing 'exp' claim in client_assertion JWT")
	case state != isInteger:
		return Assertion{}, invalidRequest("Invalid 'exp' claim in client_assertion JWT - must be an integer")
	}
	a := Assertion{APIKey: claims.Get("iss").Str(), ID: claims.Get("jti").Str(), Expires: expires,
		keyID: header.Get("kid").Str(), token: token, smart: smart}
	switch {
	case a.APIKey == "" || claims.Get("sub").Str() != a.APIKey:
		return Assertion{}, invalidRequest("Missing or non-matching 'iss'/'sub' claims in client_assertion JWT")
	case claims.Get("jti") == nil:
		return Assertion{}, invalidRequest("Missing 'jti' claim in client_assertion JWT")
	case a.ID == "":
		return Assertion{}, invalidRequest("Invalid 'jti' claim in client_assertion JWT - must be a unique string value such as a GUID")
	case header.Get("crit") != nil:
		return Assertion{}, malformedAssertion()
	}
	if early := token.checkNotBefore(now); early != "" {
		return Assertion{}, invalidRequest("Invalid 'nbf' claim in client_assertion JWT - " + early)
	}
	return a, nil
}

// Verify checks that the application signed the assertion for this cluster. found is false if the application is not
// registered. audiences reports whether a URL is that of the token endpoint.
func (a Assertion) Verify(app Client, found bool, audiences func(url string) bool) error {
	if !found {
		return unauthorised("Invalid 'iss'/'sub' claims in client_assertion JWT")
	}
	if len(app.Keys) == 0 && app.KeysURL != "" {
		return noKeys("client_assertion")
	}
	if len(app.Keys) == 0 {
		return &TokenError{403, codeNoKeys,
			"You need to register a public key to use this authentication method - please contact support to configure"}
	}
	if jku := a.token.header.Get("jku"); a.smart && jku != nil && (app.KeysURL == "" || jku.Str() != app.KeysURL) {
		return unauthorised("Invalid 'jku' header in client_assertion JWT - must be the registered JWKS URL")
	}
	algorithms := []jose.SignatureAlgorithm{a.token.algorithm()}
	if a.smart && a.token.algorithm() != jose.ES384 {
		algorithms = []jose.SignatureAlgorithm{jose.RS384, jose.RS512} // an RSA key that names either may sign both
	}
	key, known := findKey(app.Keys, a.keyID, algorithms...)
	if !known {
		return unauthorised("Invalid 'kid' header in client_assertion JWT - no matching public key")
	}
	if !a.token.signedBy(key) {
		return malformedAssertion()
	}
	if !a.token.hasAudience(audiences) {
		return unauthorised("Missing or invalid 'aud' claim in client_assertion JWT")
	}
	return nil
}

// KeyID returns the kid header.
func (a Assertion) KeyID() string { return a.keyID }

// CheckLifetime returns an error if the assertion expires too far in the future. Call it last, after checking the jti.
func (a Assertion) CheckLifetime(now time.Time) error {
	if a.Expires.After(now.Add(assertionLife)) {
		return invalidRequest("Invalid 'exp' claim in client_assertion JWT - more than 5 minutes in future")
	}
	return nil
}
