package node

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// askAt serves a request as if it had arrived on port 8080 of the address local.
func askAt(t *testing.T, handler http.Handler, local, method, path, body string, headers map[string]string) int {
	t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r = r.WithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(local), Port: 8080}))
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	r.Host = headers["Host"]
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w.Code
}

// A DNS rebinding request is rejected whatever its headers. A host name forwarded by a gateway is accepted without
// configuration.
func TestGatewayNodeRejectsDNSRebinding(t *testing.T) {
	s := Settings{PublicURLs: []string{"https://Spine.example:8080/x"}}
	handler := checkHostHeader(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), s.isAllowedHost)
	for _, c := range []struct {
		local, host, origin string
		want                int
	}{
		{"127.0.0.1", "page.example:8080", "", 421},
		{"127.0.0.1", "PAGE.example:8080", "http://page.example:8080", 421},
		{"127.0.0.1", "localhost.page.example:8080", "", 421},
		{"127.0.0.1", "page.example", "http://page.example", 421},
		{"::1", "page.example:8080", "", 421},
		{"127.0.0.1", "127.0.0.1:8080", "", 200},
		{"127.0.0.1", "[::1]:8080", "", 200},
		{"127.0.0.1", "localhost:8080", "http://localhost:8080", 200},
		{"127.0.0.1", "n1.localhost:8080", "", 200},
		{"127.0.0.1", "", "", 200},
		{"127.0.0.1", "api.example", "", 200}, // forwarded by a gateway
		{"127.0.0.1", "api.example", "https://ward.example", 200},
		{"127.0.0.1", "api.example", "https://api.example", 200},
		{"127.0.0.1", "api.example:8443", "", 200},
		{"127.0.0.1", "spine.example:8080", "http://spine.example:8080", 200},
		{"192.0.2.1", "n1.example:8080", "", 200}, // protected by certificates
	} {
		if got := askAt(t, handler, c.local, "GET", "/", "", map[string]string{"Host": c.host, "Origin": c.origin}); got != c.want {
			t.Errorf("%s, Host %q, Origin %q: %d, want %d", c.local, c.host, c.origin, got, c.want)
		}
	}
}

// The sandbox API rejects cross-origin browser requests and accepts all others.
func TestSandboxRejectsCrossOrigin(t *testing.T) {
	handler := sandboxHandler(nil, nil, nil, nil, rand.Reader, Settings{}, nil, http.NotFoundHandler())
	for _, call := range []string{"seed", "token", "clock", "applications", "fault"} {
		for _, c := range []struct {
			headers map[string]string
			refused int
		}{
			{map[string]string{"Host": "localhost:8080", "Origin": "https://page.example", "Content-Type": "text/plain"}, 403},
			{map[string]string{"Host": "localhost:8080", "Sec-Fetch-Site": "cross-site"}, 403},
			{map[string]string{"Host": "page.example:8080", "Origin": "http://page.example:8080"}, 421},
			{map[string]string{"Host": "127.0.0.1:8080"}, 0},
			{map[string]string{"Host": "localhost:8080", "Origin": "http://localhost:8080", "Sec-Fetch-Site": "same-origin"}, 0},
		} {
			got := askAt(t, handler, "127.0.0.1", "POST", "/sandbox/v1/"+call, "no JSON", c.headers)
			if passed := got == http.StatusBadRequest || got == http.StatusNotImplemented; c.refused != 0 && got != c.refused || c.refused == 0 && !passed {
				t.Errorf("%s with %v: %d", call, c.headers, got)
			}
		}
	}
}
