package access

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"net/url"
	"time"
)

// PublicJWK returns the JSON Web Key that registers a key, and its kid: half of the key's thumbprint (RFC 7638), so that the holder of
// the private key need not remember one.
func PublicJWK(key *rsa.PublicKey) (jwk json.RawMessage, kid string) {
	encode := base64.RawURLEncoding.EncodeToString
	members := fmt.Sprintf(`"e":%q,"kty":"RSA","n":%q`, encode(big.NewInt(int64(key.E)).Bytes()), encode(key.N.Bytes()))
	sum := sha256.Sum256([]byte("{" + members + "}"))
	kid = hex.EncodeToString(sum[:16]) // in base64 it could begin with a dash, and be taken for a flag
	return fmt.Appendf(nil, `{"alg":%q,"kid":%q,%s,"use":"sig"}`, algorithm, kid, members), kid
}

// SignTokenRequest returns the form with which an application asks the token endpoint at a URL for a token of its own.
func SignTokenRequest(key *rsa.PrivateKey, kid, apiKey, endpoint string, now time.Time) (url.Values, error) {
	const life = 3 * time.Minute // of five that are allowed: the clocks may differ either way
	header, err := json.Marshal(map[string]string{"alg": algorithm, "typ": "JWT", "kid": kid})
	if err != nil {
		return nil, err
	}
	claims, err := json.Marshal(map[string]any{"iss": apiKey, "sub": apiKey, "aud": endpoint, "jti": rand.Text(), "exp": now.Add(life).Unix()})
	if err != nil {
		return nil, err
	}
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode(header) + "." + encode(claims)
	sum := sha512.Sum512([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA512, sum[:])
	return url.Values{
		"grant_type":            {"client_credentials"},
		"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
		"client_assertion":      {signed + "." + encode(signature)},
	}, err
}
