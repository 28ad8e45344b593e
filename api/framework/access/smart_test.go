package access_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"vertebra/api/framework/access"
)

func newECKey(t *testing.T, curve elliptic.Curve) (*ecdsa.PrivateKey, json.RawMessage) {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, err := jose.JSONWebKey{Key: key.Public(), KeyID: "key-1"}.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	return key, public
}

// signWith returns a valid assertion with the given algorithm and, if it is not empty, the jku header.
func signWith(t *testing.T, alg jose.SignatureAlgorithm, key any, jku string) string {
	t.Helper()
	options := new(jose.SignerOptions).WithType("JWT").WithHeader("kid", "key-1")
	if jku != "" {
		options.WithHeader("jku", jku)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: key}, options)
	if err != nil {
		t.Fatal(err)
	}
	payload, _ := json.Marshal(claims(nil))
	signed, err := signer.Sign(payload)
	if err != nil {
		t.Fatal(err)
	}
	text, _ := signed.CompactSerialize()
	return text
}

func TestAlgorithmsOfBothEndpoints(t *testing.T) {
	t.Parallel()
	s := newSigner(t)
	ec, ecPublic := newECKey(t, elliptic.P384())
	otherEC, _ := newECKey(t, elliptic.P384())
	rsaFor := func(alg string) json.RawMessage { return jwk("key-1", s.key.N, object{"alg": alg}) }
	const ok, alg, kid, malformed, keysURL = "<nil>", "'alg' header", "'kid' header", "Malformed", "https://app.example/jwks"
	for _, c := range []struct {
		name            string
		registered      json.RawMessage
		keysURL         string
		assertion       string
		platform, smart string
	}{
		{"RS512", rsaFor("RS512"), "", signWith(t, jose.RS512, s.key, ""), ok, ok},
		{"RS384 with a key for RS512", rsaFor("RS512"), "", signWith(t, jose.RS384, s.key, ""), alg, ok},
		{"RS512 with a key for RS384", rsaFor("RS384"), "", signWith(t, jose.RS512, s.key, ""), kid, ok},
		{"RS384 with a key for RS256", rsaFor("RS256"), "", signWith(t, jose.RS384, s.key, ""), alg, kid},
		{"RS256", rsaFor(""), "", signWith(t, jose.RS256, s.key, ""), alg, alg},
		{"PS384", rsaFor(""), "", signWith(t, jose.PS384, s.key, ""), alg, alg},
		{"HS384 with the public key", rsaFor(""), "", signWith(t, jose.HS384, s.key.N.Bytes(), ""), alg, alg},
		{"ES384", ecPublic, "", signWith(t, jose.ES384, ec, ""), alg, ok},
		{"ES384 by another key", ecPublic, "", signWith(t, jose.ES384, otherEC, ""), alg, malformed},
		{"ES384 with an RSA key", rsaFor(""), "", signWith(t, jose.ES384, ec, ""), alg, kid},
		{"RS512 with an EC key", ecPublic, "", signWith(t, jose.RS512, s.key, ""), kid, kid},
		{"registered jku", rsaFor(""), keysURL, signWith(t, jose.RS512, s.key, keysURL), ok, ok},
		{"other jku", rsaFor(""), keysURL, signWith(t, jose.RS512, s.key, keysURL+"2"), ok, "'jku' header"},
		{"jku without a registered URL", rsaFor(""), "", signWith(t, jose.RS512, s.key, keysURL), ok, "'jku' header"},
		{"padded key with a malformed certificate", jwk("key-1", s.key.N, object{"n": base64.URLEncoding.EncodeToString(s.key.N.Bytes()), "x5c": []string{"?"}}),
			"", signWith(t, jose.RS512, s.key, ""), ok, ok},
	} {
		client := access.Client{APIKey: "app-1", Keys: []json.RawMessage{c.registered}, KeysURL: c.keysURL}
		if got := refusal(check(client, c.assertion)); !strings.Contains(got, c.platform) {
			t.Errorf("%s at the platform's endpoint: %s, want %s", c.name, got, c.platform)
		}
		a, err := access.ParseSMARTAssertion(c.assertion, at)
		if err == nil {
			err = a.Verify(client, true, func(url string) bool { return url == tokenURL })
		}
		if got := refusal(err); !strings.Contains(got, c.smart) {
			t.Errorf("%s at the SMART endpoint: %s, want %s", c.name, got, c.smart)
		}
	}
}

func TestRegisteringECKeys(t *testing.T) {
	t.Parallel()
	key, p384 := newECKey(t, elliptic.P384())
	_, p256 := newECKey(t, elliptic.P256())
	private, _ := jose.JSONWebKey{Key: key, KeyID: "key-1"}.MarshalJSON()
	client, err := access.Client{}.Apply(access.ClientChange{APIKey: "a", AddKeys: []json.RawMessage{p384}})
	if err != nil {
		t.Fatal(err)
	}
	if client, err = client.Apply(access.ClientChange{APIKey: "a"}); err != nil || len(client.Keys) != 1 {
		t.Errorf("an unrelated change left %d keys: %v", len(client.Keys), err)
	}
	for name, raw := range map[string]json.RawMessage{"P-256": p256, "private": private} {
		if (access.Client{APIKey: "a", Keys: []json.RawMessage{raw}}).Check() == nil {
			t.Errorf("a %s key was accepted", name)
		}
	}
	if (access.Issuer{Issuer: "i", Provider: access.CIS2, Keys: []json.RawMessage{p384}}).Check() == nil {
		t.Error("an identity provider's EC key was accepted")
	}
	rsaKey := newSigner(t).client.Keys[0]
	if keys, err := access.ParseKeySet(fmt.Appendf(nil, `{"keys":[%s,%s,%s,%[2]s]}`, p256, p384, rsaKey)); err != nil || len(keys) != 2 {
		t.Errorf("a published set with an EC and an RSA key of one kid has %d keys: %v", len(keys), err)
	}
}

func TestSMARTScopes(t *testing.T) {
	t.Parallel()
	known := []string{"Condition", "Patient"}
	for scope, want := range map[string]string{
		"system/*.read":                          "[*] system/*.read",
		"system/*.rs":                            "[*] system/*.rs",
		"system/*.*":                             "[*] system/*.read",
		"system/Patient.cruds":                   "[Patient] system/Patient.rs",
		" system/Patient.rs  system/Condition.*": "[Condition Patient] system/Patient.rs system/Condition.read",
		"system/Patient.read system/Patient.*":   "[Patient] system/Patient.read",
	} {
		if types, granted, err := access.ParseSMARTScopes([]string{scope}, known); err != nil || fmt.Sprint(types, " ", granted) != want {
			t.Errorf("%q: %v %q, %v; want %s", scope, types, granted, err, want)
		}
	}
	for _, values := range [][]string{
		nil, {""}, {" "}, {"system/*.read", "system/*.read"}, {"system/*.write"}, {"system/*.cud"}, {"system/*.sr"}, {"patient/*.read"},
		{"system/Device.read"}, {"system/patient.read"}, {"system/Patient.read openid"}, {"system/Patient.rs?gender=male"}, {"bulk:export"},
	} {
		if _, _, err := access.ParseSMARTScopes(values, known); !strings.HasPrefix(refusal(err), "400 invalid_scope") {
			t.Errorf("%q: %s, want invalid_scope", values, refusal(err))
		}
	}
}

// TestEarlierReleasesCannotFindASMARTToken checks that a SMART token is not stored under its bare hash, where a release
// that does not know its restrictions would find it.
func TestEarlierReleasesCannotFindASMARTToken(t *testing.T) {
	t.Parallel()
	plain, _ := access.NewToken(rand.Reader)
	smart, _ := access.NewSMARTToken(rand.Reader)
	for token, want := range map[string]bool{plain: true, smart: false} {
		if found := access.TokenID(token) == fmt.Sprintf("%x", sha256.Sum256([]byte(token))); found != want {
			t.Errorf("token %s is stored under its hash: %v, want %v", token, found, want)
		}
	}
}

// TestKeyIDIsHalfOfTheThumbprint pins the kid, which the command line derives again from an existing key file.
func TestKeyIDIsHalfOfTheThumbprint(t *testing.T) {
	t.Parallel()
	key := newSigner(t).key
	sum := sha256.Sum256(fmt.Appendf(nil, `{"e":"AQAB","kty":"RSA","n":%q}`, base64.RawURLEncoding.EncodeToString(key.N.Bytes())))
	public, kid := access.PublicJWK(&key.PublicKey)
	form, err := access.SignTokenRequest(key, kid, "app-1", tokenURL, at)
	if err == nil {
		err = check(access.Client{APIKey: "app-1", Keys: []json.RawMessage{public}}, form.Get("client_assertion"))
	}
	if err != nil || kid != fmt.Sprintf("%x", sum[:16]) {
		t.Errorf("kid %s, error %v", kid, err)
	}
}
