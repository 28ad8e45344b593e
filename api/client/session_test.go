package client

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

var testKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// fakeIssuer issues tokens for ten minutes, and accepts each assertion and refresh token once.
type fakeIssuer struct {
	grants         []string
	assertions     map[string]bool
	expires        map[string]time.Time
	refreshToken   string
	down, loseNext bool
	rejected       int
	// loseAll drops the response to every token request.
	loseAll bool
	// lastRefresh is a refresh token and its request ID, which the issuer accepts again.
	lastRefresh string
}

func newFakeIssuer(t *testing.T, f *fakeCluster) *fakeIssuer {
	key, err := testKey()
	if err != nil {
		t.Fatal(err)
	}
	i := &fakeIssuer{assertions: map[string]bool{}, expires: map[string]time.Time{}}
	f.handle, f.config.Credentials = i.serve, Credentials{APIKey: "app", Key: key}
	return i
}

func (i *fakeIssuer) serve(w http.ResponseWriter, r *http.Request) {
	grant, assertion := r.Form.Get("grant_type"), r.Form.Get("client_assertion")
	refresh := r.Form.Get("refresh_token") + " " + r.Header.Get(headerRequestID)
	repeated := grant == "refresh_token" && refresh == i.lastRefresh
	switch {
	case r.URL.Path != tokenPath:
		if time.Now().After(i.expires[r.Header.Get("Authorization")]) {
			i.rejected++
			w.WriteHeader(http.StatusUnauthorized)
		}
	case i.down:
		w.Header().Set("Retry-After", "15")
		w.WriteHeader(http.StatusServiceUnavailable)
	case i.assertions[assertion], grant == "refresh_token" && !repeated && r.Form.Get("refresh_token") != i.refreshToken:
		http.Error(w, `{"error": "invalid_grant", "error_description": "already used"}`, http.StatusBadRequest)
	default:
		token := rand.Text()
		if !repeated {
			i.grants = append(i.grants, grant[strings.LastIndex(grant, ":")+1:])
			i.refreshToken, i.lastRefresh = rand.Text(), refresh
		}
		i.assertions[assertion] = true
		i.expires["Bearer "+token] = time.Now().Add(10 * time.Minute)
		if i.loseNext || i.loseAll {
			i.loseNext = false
			panic(http.ErrAbortHandler)
		}
		fmt.Fprintf(w, `{"access_token": %q, "expires_in": "599", "refresh_token": %q}`, token, i.refreshToken)
	}
}

// expectGrants sends concurrent writes, and checks the tokens that have been issued since its last call.
func (i *fakeIssuer) expectGrants(f *fakeCluster, c *Client, want string) {
	f.t.Helper()
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			if _, err := c.Do(f.t.Context(), write); err != nil {
				f.t.Error(err)
			}
		})
	}
	wg.Wait()
	f.takeRequests()
	var got string
	f.change(func() { got, i.grants = strings.Join(i.grants, " "), nil })
	if got != want {
		f.t.Errorf("issued %q, want %q", got, want)
	}
}

func TestApplicationTokenIsRenewed(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		i := newFakeIssuer(t, f)
		i.loseNext = true
		c := f.connect()
		i.expectGrants(f, c, "client_credentials client_credentials")

		f.kill(n1)
		time.Sleep(9 * time.Minute)
		i.expectGrants(f, c, "client_credentials")

		f.change(func() { clear(i.expires) })
		i.expectGrants(f, c, "client_credentials")

		f.change(func() { i.down, i.rejected = true, 0 })
		time.Sleep(9*time.Minute + 30*time.Second)
		i.expectGrants(f, c, "") // the old token is still valid
		time.Sleep(time.Minute)
		if _, err := c.Do(t.Context(), write); err == nil || errors.Is(err, ErrOutcomeUnknown) || i.rejected > 0 {
			t.Errorf("sent %d expired tokens: %v", i.rejected, err)
		}
	})
}

func TestUserSessionSurvivesALostRefreshButNotRevocation(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		i, idToken := newFakeIssuer(t, f), "first"
		user := f.config.Credentials
		user.IDToken = func(context.Context) (string, error) { return idToken, nil }
		f.config.Credentials = Credentials{}
		c, err := f.connect().As(user)
		if err != nil {
			t.Fatal(err)
		}
		i.expectGrants(f, c, "token-exchange")
		time.Sleep(11 * time.Minute)
		i.expectGrants(f, c, "refresh_token")

		f.change(func() { i.loseNext = true })
		time.Sleep(11 * time.Minute)
		i.expectGrants(f, c, "refresh_token")

		f.change(func() { clear(i.expires); i.refreshToken = "" })
		for range 2 {
			_, err = c.Do(t.Context(), write)
			if !errors.Is(err, ErrUnauthenticated) ||
				err.Error() != "client: cannot sign in: 400 invalid_grant: already used" {
				t.Errorf("after the session has ended: %v", err)
			}
			time.Sleep(signInPause)
		}
		idToken = "second"
		i.expectGrants(f, c, "token-exchange")
	})
}

func TestRefreshKeepsItsRequestIDUntilItSucceeds(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		i := newFakeIssuer(t, f)
		user := f.config.Credentials
		user.IDToken, f.config.Credentials = StaticToken("only"), Credentials{}
		c, err := f.connect().As(user)
		if err != nil {
			t.Fatal(err)
		}
		i.expectGrants(f, c, "token-exchange")

		f.change(func() { i.loseAll = true })
		time.Sleep(11 * time.Minute)
		if _, err := c.Token(t.Context()); err == nil {
			t.Fatal("a renewal succeeded without a response")
		}
		time.Sleep(5 * time.Minute) // until the renewal has been abandoned
		f.change(func() { i.loseAll = false })
		i.expectGrants(f, c, "refresh_token")

		// The lost responses do not entitle the user to reopen a session that an operator ends afterwards.
		f.change(func() { clear(i.expires); i.refreshToken = "" })
		if _, err := c.Do(t.Context(), write); !errors.Is(err, ErrUnauthenticated) {
			t.Errorf("after the session has ended: %v", err)
		}
	})
}

func TestRequestOutlivesASignInThatTimesOut(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		i := newFakeIssuer(t, f)
		app := f.config.Credentials
		i.down, f.config.Credentials = true, Credentials{}
		c, err := f.connect().As(app)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = c.Token(t.Context()) }()
		time.Sleep(50 * time.Second)
		time.AfterFunc(20*time.Second, func() { f.change(func() { i.down = false }) })
		i.expectGrants(f, c, "client_credentials")
	})
}

func TestMailboxTokenIsRenewedOnlyIfItIsInvalid(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		newFakeIssuer(t, f)
		mailbox, issuer := f.connect().OpenMailbox("X26ABC1"), f.handle
		for challenge, want := range map[string]int{`Bearer error="invalid_token"`: 2, "": 1} {
			tokens := map[string]bool{}
			f.change(func() {
				f.handle = func(w http.ResponseWriter, r *http.Request) {
					if !strings.HasPrefix(r.URL.Path, "/messageexchange/X26ABC1/") {
						issuer(w, r)
						return
					}
					tokens[r.Header.Get("Authorization")] = true
					w.Header().Set("WWW-Authenticate", challenge)
					w.WriteHeader(http.StatusForbidden)
				}
			})
			if err := mailbox.Acknowledge(t.Context(), "ID"); !errors.Is(err, ErrForbidden) || len(tokens) != want {
				t.Errorf("with the challenge %q, %d tokens were sent: %v", challenge, len(tokens), err)
			}
		}
	})
}
