package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/registry"
	"vertebra/cluster/clustertest"
)

func TestSMARTSignIn(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, _ := jose.JSONWebKey{Key: key.Public(), KeyID: "ec"}.MarshalJSON()
	for apiKey, scopes := range map[string][]string{"warehouse": append(api.ServiceScopes(), "bulk:export", "bulk:group", access.LoadScope), "other": nil} {
		client := access.Client{APIKey: apiKey, Scopes: scopes, Keys: []json.RawMessage{public}}
		if err := (registry.Registry{Cluster: r.cluster}).PutApplication(t.Context(), client); err != nil {
			t.Fatal(err)
		}
	}
	_, _, configuration := doURL(t, "GET", r.base+bulkBase+"/.well-known/smart-configuration", "")
	endpoint := gjson.Get(configuration, "token_endpoint").Str
	if endpoint != r.base+bulkBase+"/auth/token" || !strings.Contains(configuration, `"system/Patient.rs"`) {
		t.Fatalf("configuration: %s", configuration)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES384, Key: key}, new(jose.SignerOptions).WithType("JWT").WithHeader("kid", "ec"))
	if err != nil {
		t.Fatal(err)
	}
	form := func(apiKey, audience, scope string) url.Values {
		assertion, err := jwt.Signed(signer).Claims(jwt.Claims{
			Issuer: apiKey, Subject: apiKey, Audience: jwt.Audience{"other", audience}, ID: rand.Text(), Expiry: jwt.NewNumericDate(r.cluster.Time.Add(time.Minute)),
		}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return url.Values{"grant_type": {"client_credentials"}, "scope": {scope}, "client_assertion": {assertion},
			"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}}
	}
	post := func(form url.Values, wantStatus int, wantText string) string {
		t.Helper()
		status, _, body := doURL(t, "POST", endpoint, form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
		if status != wantStatus || !strings.Contains(body, wantText) {
			t.Errorf("token request: %d %s, want %d and %s", status, body, wantStatus, wantText)
		}
		return gjson.Get(body, "access_token").Str
	}

	request := form("warehouse", endpoint, "system/*.write")
	post(request, 400, `"invalid_scope"`)
	request.Set("scope", "system/*.cruds")
	token := post(request, 200, `"expires_in":300,"scope":"system/*.rs"`)
	post(request, 400, "Non-unique 'jti'")
	post(form("warehouse", r.base+"/oauth2/token", "system/*.rs"), 401, "'aud' claim")
	post(form("warehouse", "https://other.example"+bulkBase+"/auth/token", "system/*.rs"), 401, "'aud' claim")
	request.Set("grant_type", "refresh_token")
	post(request, 400, `"unsupported_grant_type"`)
	unprivileged := post(form("other", endpoint, "system/*.rs"), 200, "")

	job := bulkBase + "/jobs/" + strings.Repeat("0", 32)
	for _, c := range []struct {
		token, method, path string
		want                int
	}{
		{token, "GET", job, 404},
		{unprivileged, "GET", job, 403},
		{token, "POST", bulkBase + "/Group", 403},
		{token, "GET", "/personal-demographics/FHIR/R4/Patient/9000000009", 401},
		{token, "GET", "/oauth2/userinfo", 401},
	} {
		if status, _, body := doURL(t, c.method, r.base+c.path, "", "Authorization", "Bearer "+c.token, "X-Request-ID", auditedID); status != c.want {
			t.Errorf("%s %s: %d %s, want %d", c.method, c.path, status, body, c.want)
		}
	}
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token)
	_, err = vertebrav1.NewLocatorClient((&rig{edge: r.edge}).dial(t)).Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000009"}})
	if status.Code(err) != codes.Unauthenticated {
		t.Errorf("Locator.Get with a SMART token: %v", err)
	}
}

func TestSMARTTokenCoversOnlyItsTypes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.load(citizen(1, "U"))
		s.putProcedure(1, "p1", "completed")
		const app = "app:bulk"
		ask := func(resourceType, method, path string) *httptest.ResponseRecorder {
			caller, _ := access.PersonaCaller(app)
			caller.SMART = &access.SMARTGrant{Prefix: bulkBase, Types: []string{resourceType}}
			s.mu.Lock()
			s.callers[access.TokenID("smart")] = caller
			s.mu.Unlock()
			return s.ask("", method, path, "", "Authorization", "Bearer smart")
		}
		for resourceType, want := range map[string][]string{"Patient": {"Patient"}, "*": {"Patient", "Procedure"}} {
			started := ask(resourceType, "GET", bulkBase+"/Patient/$export")
			s.expect(started, 202)
			export := s.awaitJob(app, started.Header().Get("Content-Location"))
			if got := sortedAt(export.output, "resourceType"); !slices.Equal(got, want) {
				t.Errorf("a token for %s exports %v, want %v", resourceType, got, want)
			}
			file := export.manifest.Get(`output.#(type=="Patient").url`).Str
			s.expect(ask("Patient", "GET", file), 200)
			s.expect(ask("Procedure", "GET", file), 403)
		}
		s.expect(ask("Patient", "GET", bulkBase+"/$export?_type=Patient,Procedure"), 403)

		group := bulkBase + s.group(app, "women", "Patient?gender=female")
		s.expect(ask("*", "GET", group), 200)
		s.expect(ask("Patient", "GET", group), 403)
		s.expect(ask("*", "DELETE", group), 403)
		s.expect(ask("*", "POST", group+"/$call"), 403)
		s.expect(ask("Patient", "GET", group+"/$export"), 202)

		before := s.extract(app, "/$export?_type=Patient,Procedure")
		s.rewrite(1, "V")
		deletions := s.extract(app, "/$export?_type=Patient,Procedure"+before.since()).manifest.Get("deleted.0.url").Str
		s.expect(ask("*", "GET", deletions), 200)
		s.expect(ask("Patient", "GET", deletions), 403)
	})
}
