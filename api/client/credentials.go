package client

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"encoding/hex"
	"errors"
	"net/http"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"vertebra/api/framework/pemfile"
)

// assertionLife is below the server's limit of five minutes, so that the clocks may differ in either direction.
const assertionLife = 3 * time.Minute

// Credentials identifies a caller. An application sets APIKey and a key, and adds IDToken to act for a user. The zero
// value sends no token.
type Credentials struct {
	// APIKey is the name under which the application is registered.
	APIKey string
	// Key is the application's private key. Alternatively, KeyFile names a PEM file that contains it.
	Key     *rsa.PrivateKey
	KeyFile string
	// KeyID defaults to the ID that "vertebra access key new" assigns.
	KeyID string
	// If set, IDToken returns the user's ID token from an identity provider. It is called to begin a session, and again
	// when the session has ended. The client does not reopen an ended session with the ID token that began it.
	IDToken func(context.Context) (string, error)
	// If set, AccessToken replaces the sign-in. It is called for every attempt, and must be safe for concurrent use.
	AccessToken func(context.Context) (string, error)
	// Header is sent with the caller's requests. Use it for a user's role, the organisation or a gateway's headers.
	Header http.Header
}

// StaticToken returns a function for Credentials.IDToken or AccessToken that always returns token.
func StaticToken(token string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return token, nil }
}

// newSigner validates the credentials and returns the signer of assertions, or nil if they need no sign-in.
func (c Credentials) newSigner() (_ jose.Signer, err error) {
	switch {
	case c.APIKey == "" && c.Key == nil && c.KeyFile == "" && c.IDToken == nil:
		return nil, nil
	case c.AccessToken != nil:
		return nil, errors.New("AccessToken cannot be combined with a sign-in")
	case c.APIKey == "" || (c.Key == nil) == (c.KeyFile == ""):
		return nil, errors.New("a sign-in needs APIKey, and either Key or KeyFile")
	case c.Key == nil:
		if c.Key, err = pemfile.LoadRSAKey(c.KeyFile); err != nil {
			return nil, err
		}
	}
	if c.KeyID == "" {
		sum, err := (&jose.JSONWebKey{Key: &c.Key.PublicKey}).Thumbprint(crypto.SHA256)
		if err != nil {
			return nil, err
		}
		c.KeyID = hex.EncodeToString(sum[:16])
	}
	return jose.NewSigner(jose.SigningKey{Algorithm: jose.RS512, Key: c.Key},
		new(jose.SignerOptions).WithType("JWT").WithHeader("kid", c.KeyID))
}

// signAssertion returns a single-use assertion that is valid at the token endpoints below the given base URLs.
func signAssertion(signer jose.Signer, apiKey string, endpoints ...string) (string, error) {
	claims := jwt.Claims{
		Issuer: apiKey, Subject: apiKey, ID: rand.Text(), Expiry: jwt.NewNumericDate(time.Now().Add(assertionLife)),
	}
	for _, endpoint := range endpoints {
		if !claims.Audience.Contains(endpoint + tokenPath) {
			claims.Audience = append(claims.Audience, endpoint+tokenPath)
		}
	}
	return jwt.Signed(signer).Claims(claims).Serialize()
}
