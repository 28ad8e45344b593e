package e2e

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/api/server/quota"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens"
	"vertebra/storage/record"
)

// strictRig is an edge that authenticates only by token.
type strictRig struct {
	cluster *apitest.Cluster
	edge    *api.Edge
	base    string
	key     *rsa.PrivateKey
	kid     string
	fetch   func(context.Context, string) ([]byte, error)
	signed  atomic.Int64
}

func newStrictRig(t *testing.T) *strictRig {
	t.Helper()
	return newStrictRigBehind(t, func(c *apitest.Cluster) edge.Cluster { return c })
}

// newStrictRigFetching is like newStrictRig, but uses fetch to download published keys.
func newStrictRigFetching(t *testing.T, fetch func(context.Context, string) ([]byte, error)) *strictRig {
	t.Helper()
	return startStrictRig(t, &strictRig{fetch: fetch}, func(c *apitest.Cluster) edge.Cluster { return c })
}

// newStrictRigBehind is like newStrictRig, but wraps the cluster with front.
func newStrictRigBehind(t *testing.T, front func(*apitest.Cluster) edge.Cluster) *strictRig {
	t.Helper()
	return startStrictRig(t, &strictRig{}, front)
}

func startStrictRig(t *testing.T, r *strictRig, front func(*apitest.Cluster) edge.Cluster) *strictRig {
	t.Helper()
	r.cluster, r.kid = &apitest.Cluster{Time: testDate()}, "k"
	r.key = rsaKey(t, "application")
	r.edge = newEdge(t, api.Config{
		Cluster: front(r.cluster), Numbers: func() (fhir.Number, error) { return "9990000018", nil },
		Access:    access.Strict{Tokens: tokens.Store{Cluster: r.cluster, Cache: &tokens.Cache{}}},
		Audiences: func(url string) bool { return url == r.base+"/oauth2/token" },
		Domains:   []string{"dars-0001"},
		FetchKeys: r.fetch,
		Quotas:    quota.NewLedger(func() time.Time { return r.cluster.Time }),
	})
	services := handlerOf(t, r.edge)
	server := httptest.NewServer(api.Pages(services, func() error { return nil }, time.Now))
	t.Cleanup(server.Close)
	r.base = server.URL
	r.register(t, "app-1", "deid:pseudonymise:dars-0001")
	return r
}

// register registers an application that signs with the rig's key.
func (r *strictRig) register(t *testing.T, apiKey string, scopes ...string) {
	t.Helper()
	key := fmt.Sprintf(`{"kty":"RSA","kid":"k","e":"AQAB","n":%q}`, base64.RawURLEncoding.EncodeToString(r.key.N.Bytes()))
	err := registry.Registry{Cluster: r.cluster}.PutApplication(t.Context(), access.Client{APIKey: apiKey, Scopes: scopes, Keys: []json.RawMessage{[]byte(key)}})
	if err != nil {
		t.Fatal(err)
	}
}

func (r *strictRig) assertion(t *testing.T, apiKey, jti string) string {
	t.Helper()
	encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	text := encode(fmt.Sprintf(`{"alg":"RS512","typ":"JWT","kid":%q}`, r.kid)) + "." + encode(fmt.Sprintf(`{"iss":%q,"sub":%[1]q,"aud":%q,"jti":%q,"exp":%d}`,
		apiKey, r.base+"/oauth2/token", jti, r.cluster.Time.Add(4*time.Minute).Unix()))
	sum := sha512.Sum512([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, r.key, crypto.SHA512, sum[:])
	if err != nil {
		t.Fatal(err)
	}
	return text + "." + base64.RawURLEncoding.EncodeToString(signature)
}

func (r *strictRig) ask(t *testing.T, assertion string) (int, http.Header, string) {
	t.Helper()
	form := url.Values{"grant_type": {"client_credentials"}, "client_assertion": {assertion},
		"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}}
	return doURL(t, "POST", r.base+"/oauth2/token", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
}

// token obtains an access token for an application.
func (r *strictRig) token(t *testing.T, apiKey string) string {
	t.Helper()
	status, _, body := r.ask(t, r.assertion(t, apiKey, fmt.Sprint("jti-", r.signed.Add(1))))
	if status != 200 {
		t.Fatal(status, body)
	}
	return gjson.Get(body, "access_token").String()
}

func (r *strictRig) pseudonymise(t *testing.T, token string) (int, string) {
	t.Helper()
	status, _, body := doURL(t, "POST", r.base+"/de-id/v1/pseudonymise", `{"domain":"dars-0001","type":"nhs-number","values":["9990000018"]}`,
		"Content-Type", "application/json", "Authorization", "Bearer "+token)
	return status, body
}

// A token is valid for ten minutes, for the application's registered scopes. An assertion works only once.
func TestTokenIssueAndUse(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	status, header, body := r.ask(t, r.assertion(t, "app-1", "once"))
	if status != 200 || gjson.Get(body, "expires_in").Raw != `"599"` || gjson.Get(body, "token_type").String() != "Bearer" || header.Get("Cache-Control") != "no-store" {
		t.Fatal(status, header, body)
	}
	token := gjson.Get(body, "access_token").String()
	status, _, body = r.ask(t, r.assertion(t, "app-1", "once"))
	if status != 400 || gjson.Get(body, "error_description").String() != "Non-unique 'jti' claim in client_assertion JWT" || gjson.Get(body, "message_id").String() == "" {
		t.Error(status, body)
	}
	r.register(t, "app-2")
	if status, _, body := r.ask(t, r.assertion(t, "app-2", "once")); status != 200 {
		t.Error("another application's ids are its own:", status, body)
	}
	if status, body := r.pseudonymise(t, token); status != 200 {
		t.Error(status, body)
	}
	if status, body := r.pseudonymise(t, r.token(t, "app-2")); status != 403 {
		t.Error("not registered for it:", status, body)
	}
	r.cluster.Time = r.cluster.Time.Add(access.TokenLife)
	if status, body := r.pseudonymise(t, token); status != 401 {
		t.Error("ended:", status, body)
	}
}

// A rate-limited token request does not consume its assertion. Forged assertions do not count against the application's
// limit.
func TestTokenLimits(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	limit := (&rig{edge: r.edge}).operate
	if status, body := limit(t, "POST", "limits", `{"of":"application","name":"app-1","to":{"quota":"2/1m"}}`); status != 200 {
		t.Fatal(status, body)
	}
	forged := r.assertion(t, "app-1", "forged")
	forged = forged[:len(forged)-8] + "AAAAAAAA"
	for range 5 {
		if status, header, body := r.ask(t, forged); status != 400 || header.Get("RateLimit-Limit") != "" {
			t.Fatal(status, header, body)
		}
	}
	for _, left := range []string{"1", "0"} {
		if status, header, body := r.ask(t, r.assertion(t, "app-1", left)); status != 200 || header.Get("RateLimit-Limit") != "2" || header.Get("RateLimit-Remaining") != left {
			t.Error(status, header, body)
		}
	}
	third := r.assertion(t, "app-1", "third")
	status, header, body := r.ask(t, third)
	if status != 429 || header.Get("Retry-After") != "60" || gjson.Get(body, "error").String() != "temporarily_unavailable" ||
		!strings.HasPrefix(gjson.Get(body, "error_description").String(), "Your application, app-1, has exceeded its quota of 2 requests every 1 minute(s) and is being rate limited.") {
		t.Error(status, header, body)
	}
	r.cluster.Time = r.cluster.Time.Add(time.Minute)
	if status, _, body := r.ask(t, third); status != 200 {
		t.Error(status, body)
	}
}

// retryingCluster runs every transaction twice, as if the first outcome had been lost with the leader.
type retryingCluster struct{ *apitest.Cluster }

func (l retryingCluster) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (edge.Commit, error) {
	if _, err := l.Cluster.Update(ctx, subject, request, rule); err != nil {
		return edge.Commit{}, err
	}
	return l.Cluster.Update(ctx, subject, request, rule)
}

// An internal retry does not count as reuse of an assertion, but a second request does.
func TestTokenOutcomeLost(t *testing.T) {
	t.Parallel()
	r := newStrictRigBehind(t, func(c *apitest.Cluster) edge.Cluster { return retryingCluster{c} })
	for _, want := range []int{200, 400} {
		if status, _, body := r.ask(t, r.assertion(t, "app-1", "once")); status != want {
			t.Error(status, body)
		}
	}
}

// Adding or removing a key takes effect immediately, without a restart.
func TestTokenKeysRotate(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	before := r.assertion(t, "app-1", "a")
	r.key = rsaKey(t, "second application key")
	after := r.assertion(t, "app-1", "b")
	if status, _, _ := r.ask(t, after); status != 400 {
		t.Error("signed with a key that is not registered:", status)
	}
	r.register(t, "app-1")
	if status, _, body := r.ask(t, after); status != 200 {
		t.Error(status, body)
	}
	if status, _, _ := r.ask(t, before); status != 400 {
		t.Error("signed with a key that was taken out:", status)
	}
}

// A malformed token request gets only the standard OAuth error.
func TestTokenRequestForms(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	const form = "application/x-www-form-urlencoded"
	for _, c := range []struct {
		method, contentType, body string
		status                    int
	}{
		{"GET", form, "", 405}, {"PUT", form, "", 405}, {"POST", "application/json", "{}", 415}, {"POST", "", "", 415},
		{"POST", form, "", 400}, {"POST", form, "grant_type=%zz", 400}, {"POST", form, "a=" + strings.Repeat("x", 40<<10), 413},
	} {
		status, header, body := doURL(t, c.method, r.base+"/oauth2/token", c.body, "Content-Type", c.contentType)
		if status != c.status || gjson.Get(body, "error").String() == "" || header.Get("Content-Type") != "application/json" || (status == 405) != (header.Get("Allow") == "POST") {
			t.Errorf("%s %s: %d %v %s", c.method, c.contentType, status, header, body)
		}
	}
	r.cluster.Leaderless = true
	if status, _, body := r.ask(t, r.assertion(t, "app-1", "x")); status != 503 || gjson.Get(body, "error").String() != "temporarily_unavailable" {
		t.Error(status, body)
	}
}

// Every documented route rejects a missing token, an invalid token, the sandbox token and gateway headers.
func TestNothingWithoutAToken(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	var description struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	if err := json.Unmarshal([]byte(vertebrav1.OpenAPI()), &description); err != nil {
		t.Fatal(err)
	}
	asked := 0
	for path, operations := range description.Paths {
		if strings.HasPrefix(path, "/messageexchange") {
			continue // mailboxes have keys of their own
		}
		if strings.HasSuffix(path, "/FHIR/R4/metadata") || strings.Contains(path, "/.well-known/") {
			continue // capability statements and public keys have no patient data
		}
		target := strings.NewReplacer("{nhsNumber}", "9000000009", "{planType}", "LAC", "{id}", "A83008-1").Replace(path)
		for method := range operations {
			for _, headers := range [][]string{
				{}, {"Authorization", "Bearer garbage"}, {"Authorization", "Bearer abc1"}, {"Authorization", "Basic abc1"},
				{"NHSD-Access-Mode", "user-restricted", "NHSD-Application-ID", "a", "NHSD-Correlation-Id", "x", "NHSD-Client-RP-Details", `{"developer.app.name":"a","developer.app.id":"a"}`,
					"NHSD-Connection-Metadata", `{"nrl.pointer-types":[],"nrl.ods-code":"A83008","nrl.app-id":"a","nrl.permissions":["allow-all-pointer-types"]}`},
			} {
				asked++
				status, _, body := doURL(t, strings.ToUpper(method), r.base+target, "{}", append([]string{"Content-Type", "application/fhir+json"}, headers...)...)
				if status < 400 || status >= 500 || strings.Contains(body, "9000000009") {
					t.Errorf("%s %s %v: %d %s", method, path, headers, status, body)
				}
			}
		}
	}
	if asked < 100 {
		t.Error("asked only", asked)
	}
}

// Every gRPC method requires a token, including those of the locator.
func TestNoCallWithoutAToken(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	conn := (&rig{edge: r.edge}).dial(t)
	server := grpc.NewServer() // only to list the services
	defer server.Stop()
	r.edge.RegisterGRPC(server, nil)
	for name, info := range server.GetServiceInfo() {
		if !strings.HasPrefix(name, "vertebra.") {
			continue
		}
		for _, method := range info.Methods {
			if method.Name == "DescribePrescriptions" || strings.HasPrefix(method.Name, "ReadCard") {
				continue // the capability statement and the keys of certificates are public
			}
			stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, "/"+name+"/"+method.Name)
			if err == nil {
				err = stream.SendMsg(&emptypb.Empty{})
				_ = stream.CloseSend()
				if err == nil || errors.Is(err, io.EOF) { // EOF means rejected; RecvMsg returns the status
					err = stream.RecvMsg(&emptypb.Empty{})
				}
			}
			if code := status.Code(err); code != codes.Unauthenticated && code != codes.InvalidArgument && code != codes.PermissionDenied {
				t.Errorf("%s/%s: %v", name, method.Name, err)
			}
		}
	}
}
