package access

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// Shorter RSA keys can be broken, and longer ones make verification expensive.
const minKeyBits, maxKeyBits = 2048, 8192

// applicationAlgorithms returns the algorithms that an application's keys may be registered for.
func applicationAlgorithms() []jose.SignatureAlgorithm {
	return []jose.SignatureAlgorithm{jose.RS384, jose.ES384, jose.RS512}
}

// providerAlgorithms returns the algorithms that identity providers may sign with.
func providerAlgorithms() []jose.SignatureAlgorithm {
	return []jose.SignatureAlgorithm{jose.RS256, jose.RS512}
}

// allAlgorithms returns every algorithm that a key may be used with.
func allAlgorithms() []jose.SignatureAlgorithm { return append(applicationAlgorithms(), jose.RS256) }

var errBadKey = errors.New("a key must be a public JWK with a kid of at most 200 bytes: RSA of 2048 to 8192 bits or, " +
	"for an application, EC on P-384. If it has alg, that must be a supported signature algorithm, and use must be sig")

// parseKey parses a public JSON Web Key (RFC 7517) that can verify signatures of at least one of the algorithms. It
// rejects a private key, and a key that is declared for another algorithm or use.
func parseKey(raw []byte, algorithms ...jose.SignatureAlgorithm) (jose.JSONWebKey, error) {
	var key jose.JSONWebKey
	public, ok := publicFields(raw)
	if !ok || key.UnmarshalJSON(public) != nil {
		return key, errBadKey
	}
	usable := slices.ContainsFunc(algorithms, func(alg jose.SignatureAlgorithm) bool {
		return (key.Algorithm == "" || key.Algorithm == string(alg)) && keyFits(key.Key, alg)
	})
	if !usable || key.KeyID == "" || len(key.KeyID) > maxNameBytes || key.Use != "" && key.Use != "sig" {
		return key, errBadKey
	}
	return key, nil
}

// publicFields returns a JWK with only the fields that define a public key, and without base64 padding. Registered keys
// may have padding or a malformed certificate chain, both of which go-jose rejects. It returns false for a private key.
func publicFields(raw []byte) ([]byte, bool) {
	var jwk struct {
		Type      string `json:"kty"`
		ID        string `json:"kid"`
		Algorithm string `json:"alg,omitempty"`
		Use       string `json:"use,omitempty"`
		N         string `json:"n,omitempty"`
		E         string `json:"e,omitempty"`
		Curve     string `json:"crv,omitempty"`
		X         string `json:"x,omitempty"`
		Y         string `json:"y,omitempty"`
		Private   string `json:"d,omitempty"`
	}
	if json.Unmarshal(raw, &jwk) != nil || jwk.Private != "" {
		return nil, false
	}
	for _, number := range []*string{&jwk.N, &jwk.E, &jwk.X, &jwk.Y} {
		*number = strings.TrimRight(*number, "=")
	}
	public, err := json.Marshal(jwk)
	return public, err == nil
}

// keyFits reports whether a public key has the type and strength that the algorithm requires.
func keyFits(key crypto.PublicKey, alg jose.SignatureAlgorithm) bool {
	switch key := key.(type) {
	case *ecdsa.PublicKey:
		return alg == jose.ES384 && key.Curve == elliptic.P384()
	case *rsa.PublicKey:
		bits := key.N.BitLen()
		return alg != jose.ES384 && bits >= minKeyBits && bits <= maxKeyBits && key.E >= 3 && key.E%2 == 1 && key.E < 1<<31
	}
	return false
}

// checkKeys returns an error if the keys cannot be registered for the algorithms.
func checkKeys(keys []json.RawMessage, algorithms ...jose.SignatureAlgorithm) error {
	seen := map[string]bool{}
	for _, raw := range keys {
		key, err := parseKey(raw, algorithms...)
		if err != nil {
			return err
		}
		if seen[key.KeyID] {
			return errors.New("two keys have the same kid")
		}
		seen[key.KeyID] = true
	}
	return nil
}

// findKey returns the first key that has the id and can be used with one of the algorithms.
func findKey(keys []json.RawMessage, id string, algorithms ...jose.SignatureAlgorithm) (crypto.PublicKey, bool) {
	for _, raw := range keys {
		if key, err := parseKey(raw, algorithms...); err == nil && key.KeyID == id {
			return key.Key, true
		}
	}
	return nil, false
}

// ErrBadKeySet is returned for a published document that is not a JSON Web Key Set.
var ErrBadKeySet = errors.New("access: no set of keys")

// maxPublishedKeys limits the keys that are kept of a published set.
const maxPublishedKeys = 100

// ParseKeySet parses a published JSON Web Key Set and omits the keys that cannot verify a supported signature. Keys of
// different types may share a kid (RFC 7517, section 4.5); the first that fits a token's algorithm verifies it. The
// result may be empty, which is how a publisher withdraws its last key.
func ParseKeySet(text []byte) ([]json.RawMessage, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(text, &set) != nil || set.Keys == nil {
		return nil, ErrBadKeySet
	}
	// A key is kept if it is the first with its kid in one of these groups.
	groups := [][]jose.SignatureAlgorithm{providerAlgorithms(), {jose.RS384, jose.RS512}, {jose.ES384}}
	seen := []map[string]bool{{}, {}, {}}
	var keys []json.RawMessage
	for _, raw := range set.Keys {
		first := false
		for i, algorithms := range groups {
			if key, err := parseKey(raw, algorithms...); err == nil && !seen[i][key.KeyID] {
				seen[i][key.KeyID], first = true, true
			}
		}
		if first && len(keys) < maxPublishedKeys {
			keys = append(keys, raw)
		}
	}
	return keys, nil
}

// HasKey reports whether one of the keys has the id.
func HasKey(keys []json.RawMessage, id string) bool {
	_, found := findKey(keys, id, allAlgorithms()...)
	return found
}

// IsKeysURL reports whether keys may be fetched from a URL: over TLS, or on this machine.
func IsKeysURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || len(text) > maxURLBytes || u.Host == "" || u.User != nil || u.Fragment != "" {
		return false
	}
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && err == nil && ip.IsLoopback()
}

const maxURLBytes = 500
