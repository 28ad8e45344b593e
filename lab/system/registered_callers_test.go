package system

import (
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"vertebra/api/client"
	"vertebra/api/framework/access"
)

// registrar registers callers with the commands in the manual, and never with --force. Its identity providers and
// applications all have the same key.
type registrar struct {
	t        *testing.T
	admin    string
	provider *strictProxy
	// keySet is the path of the public key.
	keySet string
}

// newRegistrar registers the identity providers of healthcare workers and patients.
func newRegistrar(t *testing.T, admin string) *registrar {
	t.Helper()
	r := &registrar{
		t: t, admin: admin, keySet: filepath.Join(t.TempDir(), "keys.json"),
		provider: &strictProxy{key: resultOf(rsa.GenerateKey(rand.Reader, 2048)).must(t)},
	}
	if err := os.WriteFile(r.keySet, fmt.Appendf(nil, `{"keys":[%s]}`, r.provider.jwk()), 0o600); err != nil {
		t.Fatal(err)
	}
	r.run("access", "issuer", "add", strictWorkers, "--provider", "cis2", "--jwks", r.keySet)
	r.run("access", "issuer", "add", strictPatients, "--provider", "nhs-login", "--jwks", r.keySet)
	return r
}

func (r *registrar) run(args ...string) {
	r.t.Helper()
	p := newTestProgram("VERTEBRA_OPERATOR_ADMIN=" + r.admin)
	if status := p.Run(r.t.Context(), args); status != 0 {
		r.t.Fatalf("vertebra %s: %s", strings.Join(args, " "), p.err.String())
	}
}

// register registers the application of a caller, and returns the credentials with which the caller signs in.
func (r *registrar) register(c access.Caller, scopes ...string) client.Credentials {
	r.t.Helper()
	args := []string{"access", "app", c.Application, "--scope", strings.Join(scopes, ",")}
	if c.Mode == access.PrivilegedApplication {
		args = append(args, "--privileged")
	}
	credentials := client.Credentials{APIKey: c.Application, Key: r.provider.key, KeyID: "proxy"}
	if c.Mode == access.HealthcareWorker || c.Mode == access.Patient {
		credentials.IDToken = client.StaticToken(r.idToken(c))
	} else {
		args = append(args, "--organisation", c.Organisation)
	}
	r.run(args...)
	r.run("access", "key", "add", c.Application, r.keySet)
	return credentials
}

// idToken returns the token with which an identity provider vouches for a user.
func (r *registrar) idToken(c access.Caller) string {
	r.t.Helper()
	claims := claimsOf(c, c.Application, time.Now())
	if c.IsProxy() {
		c.Patient, c.Proxy = c.Proxy, ""
		claims["act"] = map[string]any{"sub": r.idToken(c)}
	}
	return resultOf(r.provider.sign(claims)).must(r.t)
}

// scopePrefixes holds the start of each kind of caller's scopes, as the manual gives it.
var scopePrefixes = map[access.Mode]string{
	access.Application:           "urn:nhsd:apim:app:level3:",
	access.PrivilegedApplication: "urn:nhsd:apim:app:level3:",
	access.HealthcareWorker:      "urn:nhsd:apim:user-nhs-id:aal3:",
	access.Patient:               "urn:nhsd:apim:user-nhs-login:P9:",
}

// documentedAPIs returns the names of APIs that the manual lists for scopes.
func documentedAPIs(t *testing.T) (names []string) {
	t.Helper()
	page := string(resultOf(os.ReadFile("../../docs/guides/authentication.md")).must(t))
	_, list, _ := strings.Cut(page, "`API` is one of")
	list, _, _ = strings.Cut(list, ".")
	for _, name := range regexp.MustCompile("`([a-z-]+)`").FindAllStringSubmatch(list, -1) {
		names = append(names, name[1])
	}
	return names
}

// scopesToRegister returns the scopes that the manual prescribes for a persona's application: the persona's own, and
// those of the APIs for which a sandbox asks for none.
func scopesToRegister(persona access.Caller, apis []string) (scopes []string) {
	prefix := scopePrefixes[persona.Mode]
	isUser := persona.Mode == access.HealthcareWorker || persona.Mode == access.Patient
	for _, scope := range persona.Scopes {
		if isUser && !strings.HasPrefix(scope, "urn:") {
			scope = prefix + scope
		}
		scopes = append(scopes, scope)
	}
	for _, name := range apis {
		if name != "fhir-prescribing" && name != "fhir-dispensing" {
			scopes = append(scopes, prefix+name)
		}
	}
	return scopes
}
