package access

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"encoding/hex"
	"encoding/json"
	"net/url"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// PublicJWK returns the JSON Web Key that registers a key, and its kid. The kid is the first half of the key's thumbprint
// (RFC 7638), so the owner of the private key does not have to remember it.
func PublicJWK(key *rsa.PublicKey) (jwk json.RawMessage, kid string) {
	public := jose.JSONWebKey{Key: key, Algorithm: string(jose.RS512), Use: "sig"}
	sum, _ := public.Thumbprint(crypto.SHA256)  // fails only for an unsupported key type
	public.KeyID = hex.EncodeToString(sum[:16]) // in base64 it could start with a dash and look like a flag
	jwk, _ = public.MarshalJSON()               // likewise
	return jwk, public.KeyID
}

// SignTokenRequest returns the form with which an application requests a token from the token endpoint at a URL.
func SignTokenRequest(key *rsa.PrivateKey, kid, apiKey, endpoint string, now time.Time) (url.Values, error) {
	const life = 3 * time.Minute // five are allowed, and the clocks may differ in either direction
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS512, Key: key},
		new(jose.SignerOptions).WithType("JWT").WithHeader("kid", kid))
	if err != nil {
		return nil, err
	}
	assertion, err := jwt.Signed(signer).Claims(jwt.Claims{
		Issuer: apiKey, Subject: apiKey, Audience: jwt.Audience{endpoint}, ID: rand.Text(), Expiry: jwt.NewNumericDate(now.Add(life)),
	}).Serialize()
	return url.Values{
		"grant_type":            {string(GrantCredentials)},
		"client_assertion_type": {assertionType},
		"client_assertion":      {assertion},
	}, err
}
