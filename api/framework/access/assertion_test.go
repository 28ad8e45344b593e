package access_test

import (
	"crypto"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/access"
)

const tokenURL = "http://127.0.0.1:8080/oauth2/token"

var at = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// signer is an application with a key.
type signer struct {
	key    *rsa.PrivateKey
	client access.Client
}

func newSigner(t testing.TB) signer {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	return signer{key, access.Client{APIKey: "app-1", Keys: []json.RawMessage{jwk("key-1", key.N, nil)}, Scopes: []string{"s"}, Organisation: "X26"}}
}

// jwk returns a JWK for registration, with optional extra fields.
func jwk(id string, n *big.Int, more map[string]any) json.RawMessage {
	members := map[string]any{"kty": "RSA", "kid": id, "alg": "RS512", "use": "sig", "e": "AQAB", "n": base64.RawURLEncoding.EncodeToString(n.Bytes())}
	maps.Copy(members, more)
	text, _ := json.Marshal(members)
	return text
}

type object = map[string]any

func header(more object) object {
	h := object{"alg": "RS512", "typ": "JWT", "kid": "key-1"}
	return with(h, more)
}

func claims(more object) object {
	c := object{"iss": "app-1", "sub": "app-1", "aud": tokenURL, "jti": "j1", "exp": at.Add(4 * time.Minute).Unix()}
	return with(c, more)
}

// with sets fields of o. A nil value deletes the field.
func with(o, more object) object {
	for name, value := range more {
		o[name] = value
		if value == nil {
			delete(o, name)
		}
	}
	return o
}

func encode(v any) string {
	text, ok := v.(string)
	if !ok {
		b, _ := json.Marshal(v)
		text = string(b)
	}
	return base64.RawURLEncoding.EncodeToString([]byte(text))
}

func (s signer) sign(t testing.TB, header, claims any) string {
	t.Helper()
	text := encode(header) + "." + encode(claims)
	sum := sha512.Sum512([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, s.key, crypto.SHA512, sum[:])
	if err != nil {
		t.Fatal(err)
	}
	return text + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// check runs every check except that for a reused jti.
func check(client access.Client, text string) error {
	a, err := access.ParseAssertion(text, at)
	if err == nil {
		err = a.Verify(client, client.APIKey == a.APIKey, func(url string) bool { return url == tokenURL })
	}
	if err == nil {
		err = a.CheckLifetime(at)
	}
	return err
}

func refusal(err error) string {
	var r *access.TokenError
	if !errors.As(err, &r) {
		return fmt.Sprint(err)
	}
	return fmt.Sprint(r.Status, " ", r.Code, ": ", r.Description)
}

const of = " in client_assertion JWT"

// TestAssertionChecks covers each error text. To pin the order, each case would also fail the later checks.
func TestAssertionChecks(t *testing.T) {
	s := newSigner(t)
	past, soon, far := at.Add(-time.Second).Unix(), at.Add(time.Minute).Unix(), at.Add(time.Hour).Unix()
	for _, c := range []struct {
		name           string
		header, claims any
		want           string
	}{
		{"right", header(nil), claims(nil), "<nil>"},
		{"310 seconds", header(nil), claims(object{"exp": at.Unix() + 310}), "<nil>"},
		{"alg", header(object{"alg": "RS256", "kid": nil, "typ": nil}), claims(object{"exp": past}), "400 invalid_request: Invalid 'alg' header" + of + " - unsupported JWT algorithm - must be 'RS512'"},
		{"no alg", header(object{"alg": nil}), claims(nil), "400 invalid_request: Invalid 'alg' header" + of + " - unsupported JWT algorithm - must be 'RS512'"},
		{"expired", header(object{"kid": nil, "typ": nil}), claims(object{"exp": past, "iss": nil}), "400 invalid_request: Invalid 'exp' claim" + of + " - JWT has expired"},
		{"expired now", header(nil), claims(object{"exp": at.Unix()}), "400 invalid_request: Invalid 'exp' claim" + of + " - JWT has expired"},
		{"expired long ago", header(nil), claims(object{"exp": json.Number("-99999999999999999999")}), "400 invalid_request: Invalid 'exp' claim" + of + " - JWT has expired"},
		{"kid", header(object{"kid": nil, "typ": nil}), claims(object{"exp": nil}), "400 invalid_request: Missing 'kid' header" + of},
		{"kid of no text", header(object{"kid": 7}), claims(nil), "400 invalid_request: Missing 'kid' header" + of},
		{"typ", header(object{"typ": "jwt", "kid": "nope"}), claims(object{"exp": nil}), "400 invalid_request: Invalid 'typ' header" + of + " - must be 'JWT'"},
		{"no exp", header(nil), claims(object{"exp": nil, "iss": nil}), "400 invalid_request: Missing 'exp' claim" + of},
		{"exp text", header(nil), claims(object{"exp": "soon", "sub": nil}), "400 invalid_request: Invalid 'exp' claim" + of + " - must be an integer"},
		{"exp digits in a text", header(nil), claims(object{"exp": fmt.Sprint(soon)}), "400 invalid_request: Invalid 'exp' claim" + of + " - must be an integer"},
		{"exp fraction", header(nil), claims(object{"exp": json.Number(fmt.Sprint(soon, ".5"))}), "400 invalid_request: Invalid 'exp' claim" + of + " - must be an integer"},
		{"iss", header(nil), claims(object{"iss": "other", "jti": nil}), "400 invalid_request: Missing or non-matching 'iss'/'sub' claims" + of},
		{"no sub", header(nil), claims(object{"sub": nil}), "400 invalid_request: Missing or non-matching 'iss'/'sub' claims" + of},
		{"neither", header(nil), claims(object{"sub": nil, "iss": nil}), "400 invalid_request: Missing or non-matching 'iss'/'sub' claims" + of},
		{"no jti", header(object{"kid": "nope"}), claims(object{"jti": nil, "aud": nil}), "400 invalid_request: Missing 'jti' claim" + of},
		{"jti number", header(nil), claims(object{"jti": 7}), "400 invalid_request: Invalid 'jti' claim" + of + " - must be a unique string value such as a GUID"},
		{"jti empty", header(nil), claims(object{"jti": ""}), "400 invalid_request: Invalid 'jti' claim" + of + " - must be a unique string value such as a GUID"},
		{"unknown application", header(object{"kid": "nope"}), claims(object{"iss": "x", "sub": "x", "aud": nil}), "401 invalid_request: Invalid 'iss'/'sub' claims" + of},
		{"unknown kid", header(object{"kid": "nope"}), claims(object{"aud": nil, "exp": far}), "401 invalid_request: Invalid 'kid' header" + of + " - no matching public key"},
		{"no aud", header(nil), claims(object{"aud": nil, "exp": far}), "401 invalid_request: Missing or invalid 'aud' claim" + of},
		{"aud of elsewhere", header(nil), claims(object{"aud": "https://example.org/token"}), "401 invalid_request: Missing or invalid 'aud' claim" + of},
		{"aud with a slash", header(nil), claims(object{"aud": tokenURL + "/"}), "401 invalid_request: Missing or invalid 'aud' claim" + of},
		{"aud in a list", header(nil), claims(object{"aud": []any{7, "other", tokenURL}}), "<nil>"},
		{"aud not in a list", header(nil), claims(object{"aud": []any{"other", []string{tokenURL}}}), "401 invalid_request: Missing or invalid 'aud' claim" + of},
		{"aud an empty list", header(nil), claims(object{"aud": []string{}}), "401 invalid_request: Missing or invalid 'aud' claim" + of},
		{"far", header(nil), claims(object{"exp": at.Unix() + 311}), "400 invalid_request: Invalid 'exp' claim" + of + " - more than 5 minutes in future"},
		{"farther than clocks go", header(nil), claims(object{"exp": json.Number("99999999999999999999999")}), "400 invalid_request: Invalid 'exp' claim" + of + " - more than 5 minutes in future"},
	} {
		if got := refusal(check(s.client, s.sign(t, c.header, c.claims))); got != c.want {
			t.Errorf("%s: %s", c.name, got)
		}
	}
	if got := refusal(access.ReusedAssertion()); got != "400 invalid_request: Non-unique 'jti' claim"+of {
		t.Error(got)
	}
	none := s.client
	none.Keys = nil
	if got := refusal(check(none, s.sign(t, header(nil), claims(nil)))); !strings.HasPrefix(got, "403 public_key error: ") {
		t.Error(got)
	}
}

// Forged assertions are rejected.
func TestHostileAssertions(t *testing.T) {
	s, other := newSigner(t), newSigner(t)
	right := s.sign(t, header(nil), claims(nil))
	parts := strings.Split(right, ".")
	const alg = "400 invalid_request: Invalid 'alg' header" + of + " - unsupported JWT algorithm - must be 'RS512'"
	const malformed = "400 invalid_request: Malformed JWT in client_assertion"
	// HS512 with the public key's bytes as the secret.
	forged := encode(header(object{"alg": "HS512"})) + "." + encode(claims(nil))
	mac := hmac.New(sha512.New, s.key.N.Bytes())
	mac.Write([]byte(forged))
	forged += "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
	// The header claims RS512, but the signature is RS256.
	sum := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
	short, _ := rsa.SignPKCS1v15(rand.Reader, s.key, crypto.SHA256, sum[:])
	pss := sha512.Sum512([]byte(parts[0] + "." + parts[1]))
	padded, _ := rsa.SignPSS(rand.Reader, s.key, crypto.SHA512, pss[:], nil)
	for _, c := range []struct{ name, text, want string }{
		{"alg none", encode(header(object{"alg": "none"})) + "." + parts[1] + ".", alg},
		{"alg None with a signature", encode(header(object{"alg": "None"})) + "." + parts[1] + "." + parts[2], alg},
		{"alg in lower case", s.sign(t, header(object{"alg": "rs512"}), claims(nil)), alg},
		{"alg in a list", s.sign(t, header(object{"alg": []string{"RS512"}}), claims(nil)), alg},
		{"HS512 with the public key", forged, alg},
		{"no signature", parts[0] + "." + parts[1] + ".", malformed},
		{"another's signature", other.sign(t, header(nil), claims(nil)), malformed},
		{"another's key in the header", other.sign(t, header(object{"jwk": json.RawMessage(other.client.Keys[0])}), claims(nil)), malformed},
		{"another's key at a URL", other.sign(t, header(object{"jku": "https://example.org/jwks", "x5u": "https://example.org"}), claims(nil)), malformed},
		{"kid of a path", s.sign(t, header(object{"kid": "../../../../dev/null"}), claims(nil)), "401 invalid_request: Invalid 'kid' header" + of + " - no matching public key"},
		{"kid of a query", s.sign(t, header(object{"kid": "key-1' OR '1'='1"}), claims(nil)), "401 invalid_request: Invalid 'kid' header" + of + " - no matching public key"},
		{"crit", s.sign(t, header(object{"crit": []string{"b64"}, "b64": false}), claims(nil)), malformed},
		{"RS256's signature", parts[0] + "." + parts[1] + "." + base64.RawURLEncoding.EncodeToString(short), malformed},
		{"PSS", parts[0] + "." + parts[1] + "." + base64.RawURLEncoding.EncodeToString(padded), malformed},
		{"other claims under the signature", parts[0] + "." + encode(claims(object{"jti": "j2"})) + "." + parts[2], malformed},
		{"a claim twice", s.sign(t, header(nil), `{"iss":"app-1","iss":"app-2","sub":"app-1","aud":"`+tokenURL+`","jti":"j","exp":1795176100}`), malformed},
		{"alg twice", s.sign(t, `{"alg":"none","alg":"RS512","typ":"JWT","kid":"key-1"}`, claims(nil)), malformed},
		{"four parts", right + "." + parts[2], malformed}, {"two parts", parts[0] + "." + parts[1], malformed}, {"no parts", "", malformed},
		{"padding", right + "==", malformed}, {"a line feed", parts[0] + "\n." + parts[1] + "." + parts[2], malformed},
		{"bits behind the end", right[:len(right)-1] + next(right[len(right)-1]), malformed},
		{"a list for claims", s.sign(t, header(nil), "[]"), malformed}, {"no JSON", s.sign(t, "x", "y"), malformed},
		{"huge", strings.Repeat("A", 17<<10) + "." + parts[1] + "." + parts[2], malformed},
		{"deep", s.sign(t, strings.Repeat("[", 5000)+strings.Repeat("]", 5000), claims(nil)), malformed},
	} {
		if got := refusal(check(s.client, c.text)); got != c.want {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}

// next returns the base64url character that differs from letter in the lowest bit.
func next(letter byte) string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return string(letters[strings.IndexByte(letters, letter)^1])
}

// TestClients covers the validation of applications, and the callers of their tokens.
func TestClients(t *testing.T) {
	s := newSigner(t)
	small, _ := rsa.GenerateKey(rand.Reader, 1024)
	key := s.client.Keys[0]
	for name, keys := range map[string][]json.RawMessage{
		"for another algorithm": {jwk("k", s.key.N, object{"alg": "RS256"})}, "for encryption": {jwk("k", s.key.N, object{"use": "enc"})},
		"an octet key": {jwk("k", s.key.N, object{"kty": "oct"})}, "a private key": {jwk("k", s.key.N, object{"d": "AQAB"})}, "without kid": {jwk("", s.key.N, nil)},
		"exponent 1": {jwk("k", s.key.N, object{"e": "AQ"})}, "even exponent": {jwk("k", s.key.N, object{"e": "BA"})}, "no JSON": {[]byte("x")}, "two of one kid": {key, key},
		"huge exponent": {jwk("k", s.key.N, object{"e": "AQABAQAB"})}, "huge": {jwk("k", new(big.Int).Lsh(big.NewInt(1), 9000), nil)},
	} {
		if err := (access.Client{APIKey: "a", Keys: keys}).Check(); !errors.Is(err, access.ErrBadClient) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if small != nil {
		if err := (access.Client{APIKey: "a", Keys: []json.RawMessage{jwk("k", small.N, nil)}}).Check(); !errors.Is(err, access.ErrBadClient) {
			t.Error("1024 bits")
		}
	}
	if err := (access.Client{}).Check(); !errors.Is(err, access.ErrBadClient) {
		t.Error("without a key", err)
	}
	if err := s.client.Check(); err != nil {
		t.Error(err)
	}
	c := s.client.Grant(at)
	if c.Mode != access.Application || c.Application != "app-1" || c.Organisation != "X26" || len(c.Scopes) != 1 || c.Privileged || !c.Expires.Equal(at.Add(599*time.Second)) {
		t.Error(c)
	}
	s.client.Privileged = true
	if c := s.client.Grant(at); c.Mode != access.PrivilegedApplication || !c.Privileged {
		t.Error(c)
	}
}

func TestTokenRequests(t *testing.T) {
	const kind = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
	form := func(grant, kind, assertion string) map[string][]string {
		return map[string][]string{"grant_type": {grant}, "client_assertion_type": {kind}, "client_assertion": {assertion}}
	}
	for _, c := range []struct {
		form map[string][]string
		want string
	}{
		{form("client_credentials", kind, "x"), "<nil>"},
		{form("password", "", ""), "400 unsupported_grant_type: grant_type is invalid"}, {nil, "400 invalid_request: grant_type is missing"}, {form("", "", ""), "400 invalid_request: grant_type is missing"},
		{map[string][]string{"grant_type": {"client_credentials", "client_credentials"}}, "400 unsupported_grant_type: grant_type is invalid"},
		{form("client_credentials", "jwt", ""), "400 invalid_request: Missing or invalid client_assertion_type - must be '" + kind + "'"},
		{form("client_credentials", kind, ""), "400 invalid_request: Missing client_assertion"},
	} {
		if _, err := access.ParseTokenRequest(c.form); refusal(err) != c.want {
			t.Errorf("%v: %s", c.form, refusal(err))
		}
	}
}

// No assertion is accepted without a valid signature.
func FuzzAssertion(f *testing.F) {
	s := newSigner(f)
	right := s.sign(f, header(nil), claims(nil))
	f.Add(right)
	f.Add(encode(header(object{"alg": "none"})) + "." + encode(claims(nil)) + ".")
	f.Add("..")
	f.Fuzz(func(t *testing.T, text string) {
		err := check(s.client, text)
		var r *access.TokenError
		if err == nil && text != right {
			t.Fatal("taken for signed")
		}
		if err != nil && !errors.As(err, &r) {
			t.Fatal(err)
		}
	})
}
