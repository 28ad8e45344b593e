package api_test

import (
	"net/http"
	"testing"
)

func TestMain(m *testing.M) {
	// Closing an httptest.Server closes the idle connections of http.DefaultTransport, which can break a request of
	// another parallel test. The wrapper hides CloseIdleConnections.
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns = 0
	http.DefaultTransport = struct{ http.RoundTripper }{transport}
	m.Run()
}
