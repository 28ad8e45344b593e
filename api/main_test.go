package api_test

import (
	"net/http"
	"runtime/debug"
	"testing"

	"vertebra/lab/testenv"
)

func TestMain(m *testing.M) {
	// Closing an httptest.Server closes the idle connections of http.DefaultTransport, which can break a request of
	// another parallel test. The wrapper hides CloseIdleConnections.
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns = 0
	http.DefaultTransport = struct{ http.RoundTripper }{transport}
	testenv.SetParallel(4)
	debug.SetGCPercent(400) // as in a node
	m.Run()
}
