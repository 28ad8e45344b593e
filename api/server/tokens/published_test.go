package tokens

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/api/server/outbound"
	"vertebra/api/server/tokens/published"
	"vertebra/lab/memconn"
)

func TestOnlyAKeySetReplacesTheKeys(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	set, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "a"}}})
	for next, want := range map[string]int{`{"keys":[]}`: 0, `{"keys":[{"kty":"oct"}]}`: 0, `{}`: 1, `<html>`: 1} {
		text, now, failures := set, time.Now(), 0
		keys := published.Keys{
			Fetch: func(context.Context, string) ([]byte, error) { return text, nil },
			Now:   func() time.Time { return now }, OnFailure: func(string, error) { failures++ },
		}
		before, _ := keys.Get(t.Context(), published.Source{}, "a")
		text, now = []byte(next), now.Add(11*time.Minute)
		after, _ := keys.Get(t.Context(), published.Source{}, "a")
		if len(before) != 1 || len(after) != want || failures != 1 {
			t.Errorf("%s: %d keys, then %d, with %d failures", next, len(before), len(after), failures)
		}
	}
}

func TestFailedFetchesAreLoggedWithoutTheirPaths(t *testing.T) {
	empty := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for cause, server := range map[string]*httptest.Server{
		"unknown authority": httptest.NewTLSServer(empty),
		"status 302":        httptest.NewServer(http.RedirectHandler("/", http.StatusFound)),
		"no set of keys":    httptest.NewServer(empty),
	} {
		defer server.Close()
		var log strings.Builder
		e := NewEndpoint(&apitest.Cluster{Time: time.Now()}, nil, nil, published.OverHTTP(), slog.New(slog.NewTextHandler(&log, nil)))
		for i := range 3 {
			url := fmt.Sprint(server.URL, "/secret", i)
			_, _ = e.keys.Get(t.Context(), published.Source{URL: url}, "a")
			e.fetchRoles(t.Context(), access.Issuer{RolesURL: url}, "secret")
		}
		text := log.String()
		lines := strings.Count(text, "host="+server.Listener.Addr().String())
		if lines != 2 || !strings.Contains(text, cause) || strings.Contains(text, "secret") {
			t.Errorf("want one line for keys and one for roles, with %q:\n%s", cause, text)
		}
	}
}

// forgottenConn drops what is written once a firewall has forgotten it.
type forgottenConn struct {
	net.Conn
	at time.Time
}

func (c forgottenConn) Write(p []byte) (int, error) {
	if time.Now().After(c.at) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestSilentConnectionsAreReplaced(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			listener := memconn.Listen(1 << 20)
			slow := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Millisecond) })
			server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: slow}, EnableHTTP2: http2}
			server.StartTLS()
			defer server.Config.Close()
			client, forgotten := outbound.NewClient(published.Timeout), time.Now().Add(time.Second)
			transport := client.Transport.(*http.Transport)
			transport.Proxy, transport.TLSClientConfig = nil, server.Client().Transport.(*http.Transport).TLSClientConfig
			transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := listener.Dial(ctx, network, address)
				if time.Now().Before(forgotten) {
					conn = forgottenConn{conn, forgotten}
				}
				return conn, err
			}
			call := func() error {
				_, err := client.Head("https://example.com")
				return err
			}
			for range 20 {
				go call()
			}
			time.Sleep(2 * time.Second)
			if call() == nil {
				t.Fatal("a forgotten connection works")
			}
			for err := call(); err != nil; err = call() {
				time.Sleep(time.Second)
				if time.Since(forgotten) > 30*time.Second {
					t.Fatalf("HTTP/2 %v: %v", http2, err)
				}
			}
		})
	}
}
