package system

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/client"
	"vertebra/api/framework/access"
	"vertebra/lab/testenv"
)

// Sixteen users refresh their tokens continuously while each node of a strict TLS cluster is killed and restarted. None
// of them needs a second ID token, and the reuse of a refresh token still ends a session.
func TestSessionsSurviveTheLossOfEachNode(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary, dir := builtBinary(t), t.TempDir()
	runIn(t, dir, binary, "certs", "dev", "--out", "certs", "--nodes", "n1,n2,n3")
	nodes, certs := threeNodes(t), filepath.Join(dir, "certs")
	serveThree(t, binary, nodes, "--certs", certs, "--access", "strict", "--shards", "1")
	config := client.Config{
		TLS: resultOf(client.LoadTLS(certs+"/clients-ca.pem", certs+"/gateway.pem", certs+"/gateway.key")).must(t),
	}
	for _, n := range nodes {
		config.Endpoints = append(config.Endpoints, "https://"+n.http)
	}
	r := newRegistrar(t, nodes[0].admin)
	worker, _ := access.PersonaCaller("user:clinician")
	config.Credentials = r.register(worker, scopePrefixes[worker.Mode]+"personal-demographics-service")
	forms := tokenForms{r, worker.Application, config.Endpoints[0] + "/oauth2/token"}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	users := make([]*refreshingUser, 16)
	for i := range users {
		worker.User = fmt.Sprint(555000000000 + i)
		users[i] = newRefreshingUser(t, config, r.idToken(worker))
		running.Go(func() { users[i].run(ctx, forms) })
	}
	for _, n := range nodes {
		duringRefreshes(t, users, func() { n.Kill() })
		duringRefreshes(t, users, func() { n.restart(t) })
	}
	stop()
	running.Wait()
	for _, u := range users {
		resultOf(u.client.Do(t.Context(), client.Request{Path: "/oauth2/userinfo"})).must(t)
	}

	config.Credentials, config.Endpoints = client.Credentials{}, config.Endpoints[:1]
	checkTheftEndsSession(t, connectClient(t, config), forms, r.idToken(worker))
}

// tokenForms builds requests for the token endpoint.
type tokenForms struct {
	*registrar
	application, audience string
}

// request returns a token request with a new assertion and a new request ID. fields holds names and values.
func (f tokenForms) request(fields ...string) (client.Request, error) {
	form, err := access.SignTokenRequest(f.provider.key, "proxy", f.application, f.audience, time.Now())
	if err != nil {
		return client.Request{}, err
	}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	return client.Request{
		Method: http.MethodPost, Path: "/oauth2/token", Body: []byte(form.Encode()),
		Header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "X-Request-Id": {uuid.NewString()}},
	}, nil
}

// refreshingUser refreshes one session with the Go client as fast as it can.
type refreshingUser struct {
	client *client.Client
	// signIns counts the client's requests for an ID token. The user pauses when refreshes reaches allowance, which
	// keeps a fast machine below a session's limit of refreshes.
	signIns, refreshes, allowance atomic.Int64
	resume                        chan struct{}
}

func newRefreshingUser(t *testing.T, config client.Config, idToken string) *refreshingUser {
	u := &refreshingUser{resume: make(chan struct{}, 1)}
	config.Credentials.IDToken = func(context.Context) (string, error) {
		u.signIns.Add(1)
		return idToken, nil
	}
	u.client = connectClient(t, config)
	resultOf(u.client.Token(t.Context())).must(t)
	u.signIns.Store(0)
	return u
}

// run makes the client refresh by provoking 401 responses: it asks for the token of an unregistered application.
func (u *refreshingUser) run(ctx context.Context, forms tokenForms) {
	forms.application = "unregistered"
	for last := ""; ctx.Err() == nil; {
		if u.refreshes.Load() >= u.allowance.Load() {
			select {
			case <-u.resume:
			case <-ctx.Done():
			}
			continue
		}
		if req, err := forms.request(); err == nil {
			_, _ = u.client.Do(ctx, req)
		}
		if token, err := u.client.Token(ctx); err == nil && token != last {
			last = token
			u.refreshes.Add(1)
		}
	}
}

// duringRefreshes calls event while all users are refreshing, and waits until each has refreshed after it.
func duringRefreshes(t *testing.T, users []*refreshingUser, event func()) {
	t.Helper()
	awaitMore := func(allowed int64) {
		var wanted []int64
		for _, u := range users {
			done := u.refreshes.Load()
			wanted = append(wanted, done+3)
			u.allowance.Store(done + allowed)
			select {
			case u.resume <- struct{}{}:
			default:
			}
		}
		awaitLong(t, "every user refreshes", func() bool {
			all := true
			for i, u := range users {
				if u.signIns.Load() > 0 {
					t.Fatalf("user %d was signed out after %d refreshes", i, u.refreshes.Load())
				}
				all = all && u.refreshes.Load() >= wanted[i]
			}
			return all
		})
	}
	awaitMore(60)
	event()
	awaitMore(10)
}

// checkTheftEndsSession uses one refresh token under two request IDs.
func checkTheftEndsSession(t *testing.T, c *client.Client, forms tokenForms, idToken string) {
	t.Helper()
	grant := func(fields ...string) (refreshToken string, err error) {
		req := resultOf(forms.request(fields...)).must(t)
		resp, err := c.Do(t.Context(), req)
		if err != nil {
			return "", err
		}
		return gjson.GetBytes(resp.Body, "refresh_token").Str, nil
	}
	stolen := resultOf(grant("grant_type", string(access.GrantExchange), "subject_token", idToken,
		"subject_token_type", "urn:ietf:params:oauth:token-type:id_token")).must(t)
	current := resultOf(grant("grant_type", "refresh_token", "refresh_token", stolen)).must(t)
	for _, token := range []string{stolen, current} {
		_, err := grant("grant_type", "refresh_token", "refresh_token", token)
		if failure, ok := errors.AsType[*client.Error](err); !ok || failure.Code != "invalid_grant" {
			t.Errorf("a refresh after the theft: %v", err)
		}
	}
}
