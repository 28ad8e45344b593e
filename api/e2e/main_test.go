package e2e

import (
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"vertebra/lab/memconn"
	"vertebra/lab/testenv"
)

func TestMain(m *testing.M) {
	tcp := http.DefaultTransport.(*http.Transport).Clone()
	tcp.MaxIdleConns = 0
	http.DefaultTransport = testTransport{tcp}
	testenv.SetParallel(4)
	testenv.Suite{M: m}.Run()
}

// bubbleHosts maps the host name of each server in a synctest bubble to the transport that reaches it.
var bubbleHosts sync.Map

// testTransport sends a request to a server in a bubble, or else over TCP. It deliberately has no CloseIdleConnections:
// closing an httptest.Server calls that method of the default transport, which can break another test's request.
type testTransport struct{ tcp *http.Transport }

func (t testTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if transport, ok := bubbleHosts.Load(r.URL.Host); ok {
		return transport.(*http.Transport).RoundTrip(r)
	}
	return t.tcp.RoundTrip(r)
}

// inBubble runs test in simulated time, for behaviour that depends on how long requests take.
func inBubble(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // lets closed connections and idle workers end
		test(t)
	})
}

// serveInBubble runs server on an in-memory network that the default transport reaches, and returns its base URL.
func serveInBubble(t *testing.T, server *http.Server) string {
	listener, host := memconn.Listen(1<<16), uuid.NewString()+".test"
	transport := &http.Transport{
		DialContext: listener.Dial,
	}
	bubbleHosts.Store(host, transport)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		bubbleHosts.Delete(host)
		transport.CloseIdleConnections()
		_ = server.Close()
	})
	return "http://" + host
}
