package bench

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"
	"time"

	"vertebra/bench/call"
)

func TestControlUsesTheProtocolOfItsTarget(t *testing.T) {
	for want, like := range map[string]Target{
		"plain": {}, "TLS ": {TLS: &tls.Config{}}, "TLS h2": {TLS: &tls.Config{}, HTTP2: true},
	} {
		input, stop := io.Pipe()
		output, announce := io.Pipe()
		go func() { _ = announce.CloseWithError(ServeControl(t.Context(), input, announce)) }()
		c, err := NewControl(t.Context(), output, like)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		got := "plain"
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
			if conn, ok := info.Conn.(*tls.Conn); ok {
				got = "TLS " + conn.ConnectionState().NegotiatedProtocol
			}
		}})
		c.send(ctx, time.Now().Add(-time.Second))
		if o := c.Take(); got != want || o.Count != 1 || o.Latency.Max() < time.Second {
			t.Errorf("%q: a request that was a second late used %q and took %v", want, got, o.Latency.Max())
		}
		_ = stop.Close()
		if _, err := io.ReadAll(output); err != nil {
			t.Fatal(err)
		}
		c.send(t.Context(), time.Now())
		if o := c.Take(); o.Count != 0 || o.Wrong() != 1 {
			t.Errorf("%q: after the server's input ended: %+v", want, o)
		}
	}
}

func TestHTTP2DoesNotFallBack(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	config := server.Client().Transport.(*http.Transport).TLSClientConfig
	s := newHTTPSession(Target{HTTP: server.Listener.Addr().String(), TLS: config, HTTP2: true})
	defer s.close()
	if _, err := s.do(t.Context(), call.New(http.MethodGet, "/readyz")); !errors.Is(err, errNoHTTP2) {
		t.Errorf("got %v", err)
	}
}
