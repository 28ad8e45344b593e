package centres

import (
	"bytes"
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc/metadata"

	"vertebra/api/client"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
	"vertebra/bench/profile"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
)

const (
	// application is the API key of the application that requests tokens during the load.
	application = "reader"
	// The numbers of patients and prescriptions that are only read, and of patients that are patched once each.
	readPatients, trackedPrescriptions, patchedPatients = 300, 100, 200
	// settleTime lets the background work that follows bootstrapping and loading finish.
	settleTime = 30 * time.Second
)

// clients holds the credentials and the data of the load, and sends its requests. It is safe for concurrent use.
type clients struct {
	t       *testing.T
	nodes   []*node
	profile *profile.Profile
	key     *rsa.PrivateKey
	signer  *prescribing.Signer
	// worker is the token of a healthcare worker.
	worker        string
	read, patched []people.Person
	results       results
	// rate and thinning default to nationalRate and readThinning.
	rate     int
	thinning float64
}

// newClients registers the callers, and loads the patients and the prescriptions that are tracked.
func newClients(t *testing.T, nodes []*node) *clients {
	c, loader := signInClients(t, nodes)
	c.load(loader, readPatients, patchedPatients, trackedPrescriptions)
	clustertest.Pause(t, settleTime)
	return c
}

// signInClients registers the callers, and returns them with a token that may load patients.
func signInClients(t *testing.T, nodes []*node) (c *clients, loader string) {
	c = &clients{t: t, nodes: nodes, rate: nationalRate, thinning: readThinning}
	var err error
	c.profile, err = profile.New()
	clustertest.NoError(t, err)
	c.key, err = x509.ParsePKCS1PrivateKey(c.profile.Key)
	clustertest.NoError(t, err)
	c.signer, err = c.profile.Signer()
	clustertest.NoError(t, err)
	return c, c.signIn(nodes[0])
}

// load loads the given numbers of patients to read and to patch, and of prescriptions to track.
func (c *clients) load(loader string, read, patched, tracked int) {
	t, nodes := c.t, c.nodes
	var patients []people.Person
	generator := c.profile.Generator()
	for i := 0; len(patients) < read+patched; i++ {
		p := generator.Person(i)
		unrestricted := gjson.GetBytes(p.Resource, "meta.security.0.code").Str == "U"
		if p.Live && unrestricted && !gjson.GetBytes(p.Resource, "deceasedDateTime").Exists() {
			patients = append(patients, p)
		}
	}
	c.read, c.patched = patients[:read], patients[read:]
	var loading sync.WaitGroup
	for i, p := range patients {
		clustertest.Pause(t, time.Millisecond)
		loading.Go(func() {
			n := nodes[i%len(nodes)]
			put := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: p.AppendLine(nil)}}
			if _, err := n.locator.Write(c.rpcContext(loader), &vertebrav1.WriteRequest{Write: put}); err != nil {
				t.Errorf("loading a patient: %v", err)
			}
			if i < tracked {
				c.order(n, prescription(i))
			}
		})
	}
	loading.Wait()
	if t.Failed() {
		t.FailNow()
	}
	var started []*cluster.Node
	for _, n := range nodes {
		started = append(started, n.Node)
	}
	clustertest.Quiet(t, started...)
}

// signIn registers the callers, sets c.worker, and returns a token that may load patients.
func (c *clients) signIn(n *node) (loader string) {
	ctx := c.t.Context()
	jwk, _ := access.PublicJWK(&c.key.PublicKey)
	scopes := []string{access.ApplicationScope("personal-demographics-service")}
	reader := access.ClientChange{APIKey: application, Scopes: &scopes, AddKeys: []json.RawMessage{jwk}}
	clustertest.NoError(c.t, c.profile.Register(ctx, n.administer), n.administer(ctx, http.MethodPost, "applications", reader))
	sessions, err := c.profile.SignIn(ctx, client.Config{Endpoints: []string{baseURL}, DisableDiscovery: true, DialContext: n.dial})
	clustertest.NoError(c.t, err)
	defer sessions.Close()
	c.worker, err = sessions.Token(ctx, call.Worker)
	clustertest.NoError(c.t, err)
	loader, err = sessions.Token(ctx, call.Provider)
	clustertest.NoError(c.t, err)
	return loader
}

func (c *clients) rpcContext(token string) context.Context {
	return metadata.AppendToOutgoingContext(c.t.Context(),
		"authorization", "Bearer "+token, "x-request-id", uuid.NewString(), "nhsd-session-urid", profile.RoleID)
}

// send passes a request to a node's HTTP handler, records its duration, and returns the body of the response. The caller is
// the healthcare worker, unless the request's headers name another.
func (c *clients) send(n *node, kind string, r call.Request, wantStatus int) []byte {
	req := httptest.NewRequestWithContext(c.t.Context(), r.Method, baseURL+r.Path, bytes.NewReader(r.Body))
	req.Header = http.Header{
		"Authorization": {"Bearer " + c.worker}, "X-Request-Id": {uuid.NewString()}, "Nhsd-Session-Urid": {profile.RoleID},
		"Nhsd-End-User-Organisation-Ods": {care.Organisation},
	}
	if r.Body != nil {
		req.Header.Set("Content-Type", "application/fhir+json")
	}
	for name, values := range r.Header {
		req.Header[name] = values
	}
	resp, began := httptest.NewRecorder(), time.Now()
	n.web.ServeHTTP(resp, req)
	c.results.add(kind, n.centre, began)
	if resp.Code != wantStatus {
		c.fail(kind, "status %d, want %d: %.400s", resp.Code, wantStatus, resp.Body)
	}
	return resp.Body.Bytes()
}

// get sends a GET request that must succeed.
func (c *clients) get(n *node, kind, path string) []byte {
	return c.send(n, kind, call.Request{Method: http.MethodGet, Path: path}, http.StatusOK)
}

// post sends a POST request that must succeed.
func (c *clients) post(n *node, kind, path string, body []byte) []byte {
	return c.send(n, kind, call.Request{Method: http.MethodPost, Path: path, Body: body}, http.StatusOK)
}

// fail fails the test. It prints only the first failure of each kind of request.
func (c *clients) fail(kind, format string, args ...any) {
	if c.results.firstFailure(kind) {
		c.t.Errorf(kind+": "+format, args...)
	}
}
