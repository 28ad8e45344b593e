package access

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Credential identifies what verified a signature when a token was issued: a registered key, or the address of a
// published key set. The token lasts only while its registration still has that credential.
//
// It is a hash that includes the key itself, because an operator can replace a key and keep its kid.
type Credential string

// Login names an identity provider that has vouched for a token's user, and the credential that verified its ID token.
type Login struct {
	Issuer     string     `json:"issuer"`
	Credential Credential `json:"credential,omitempty"`
}

// Credentials holds the credentials of one registration.
type Credentials []Credential

// Accept reports whether a token that was obtained with a credential is still valid. The tokens of release 0.10 name
// none, and need only the registration.
func (all Credentials) Accept(c Credential) bool { return c == "" || slices.Contains(all, c) }

// Credentials returns the credentials with which the application can sign in.
func (a Client) Credentials() Credentials { return credentialsOf(a.KeysURL, a.Keys) }

// WithKey returns a copy of the application for a request whose assertion the key with that kid has signed.
func (a Client) WithKey(kid string) Client {
	a.credential = credentialOf(a.KeysURL, a.Keys, kid)
	return a
}

// Credentials returns the credentials that verify the provider's ID tokens. i must be as it is registered, without
// the keys that have been fetched for it.
func (i Issuer) Credentials() Credentials {
	all := credentialsOf(i.Source(), i.Keys)
	for n, c := range all {
		all[n] = i.bind(c)
	}
	return all
}

// Login returns the login of an ID token that the key with that kid has signed. i must be as it is registered.
func (i Issuer) Login(kid string) Login {
	return Login{Issuer: i.Issuer, Credential: i.bind(credentialOf(i.Source(), i.Keys, kid))}
}

// bind binds a credential to the kind of provider, which decides whether its keys vouch for staff or for patients. It also
// binds it to this registration, so that a removed provider's sessions do not return with the provider.
func (i Issuer) bind(c Credential) Credential {
	return hashCredential(fmt.Sprint(i.Provider, "\x00", i.Since.UnixMicro(), "\x00", c))
}

// credentialsOf returns the credentials of a registration, which has either the URL of its keys or the keys.
func credentialsOf(url string, keys []json.RawMessage) (all Credentials) {
	if url != "" {
		return Credentials{hashCredential(url)}
	}
	for _, key := range keys {
		_, credential := identifyKey(key)
		all = append(all, credential)
	}
	return all
}

// credentialOf returns the one of credentialsOf that verifies a kid.
func credentialOf(url string, keys []json.RawMessage, kid string) Credential {
	if url != "" {
		return hashCredential(url)
	}
	for _, key := range keys {
		if id, credential := identifyKey(key); id == kid {
			return credential
		}
	}
	return ""
}

// identifyKey returns the kid and the credential of a registered JWK. Its other fields and its layout do not count, so
// registering the same key again ends no token.
func identifyKey(key json.RawMessage) (kid string, credential Credential) {
	var jwk struct{ Kid, N, X string }
	_ = json.Unmarshal(key, &jwk) // the registration has checked it
	return jwk.Kid, hashCredential(jwk.Kid + "\x00" + strings.TrimRight(jwk.N, "=") + strings.TrimRight(jwk.X, "="))
}

func hashCredential(text string) Credential {
	const keptBytes = 12
	sum := sha256.Sum256([]byte(text))
	return Credential(base64.RawURLEncoding.EncodeToString(sum[:keptBytes]))
}
