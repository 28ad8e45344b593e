package retrieval

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
)

// discardingRelay is a client that records only whether its response has begun, and with which headers.
type discardingRelay struct {
	service.Relay
	in     *http.Request
	begun  bool
	header http.Header
}

func (r *discardingRelay) Incoming() *http.Request     { return r.in }
func (r *discardingRelay) Write(p []byte) (int, error) { return len(p), nil }

func (r *discardingRelay) Begin(_ int, header http.Header) error {
	r.begun, r.header = true, header
	return nil
}

// stalledProvider stalls before or after its headers, and ends the response normally when the request is cancelled.
type stalledProvider struct {
	afterHeaders bool
	ctx          context.Context
}

func (p stalledProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	p.ctx = r.Context()
	if !p.afterHeaders {
		<-p.ctx.Done()
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, ContentLength: -1, Body: io.NopCloser(p)}, nil
}

func (p stalledProvider) Read([]byte) (int, error) {
	<-p.ctx.Done()
	return 0, io.EOF
}

func TestResponseThatEndsAfterTheTimeoutIsNotComplete(t *testing.T) {
	for _, afterHeaders := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newForwarder(Config{}, slog.New(slog.DiscardHandler))
			f.transport.RegisterProtocol("stalled", stalledProvider{afterHeaders: afterHeaders})
			client := &discardingRelay{in: httptest.NewRequest(http.MethodGet, "stalled://provider.example/plan", nil)}
			err := f.forward(t.Context(), client, &request{method: http.MethodGet, url: client.in.URL, header: http.Header{}})
			if issue, ok := errors.AsType[*fhir.Issue](err); !ok || issue.Status != http.StatusGatewayTimeout || client.begun != afterHeaders {
				t.Errorf("stalled after the headers: %v; response begun: %v; error: %v", afterHeaders, client.begun, err)
			}
		})
	}
}

// headersProvider responds with its headers and no body.
type headersProvider http.Header

func (p headersProvider) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header(p), Body: http.NoBody}, nil
}

func TestProviderCannotInstructALoadBalancer(t *testing.T) {
	for name, relayed := range map[string]bool{
		"X-Accel-Redirect": false, "x-accel-buffering": false, "X-ACCEL-EXPIRES": false, "X-Sendfile": false,
		"X-LIGHTTPD-send-file": false, "X-Reproxy-URL": false, "X-Accelerator": true, "ETag": true,
	} {
		header := http.Header{}
		header.Set(name, "/livez")
		f := newForwarder(Config{}, slog.New(slog.DiscardHandler))
		f.transport.RegisterProtocol("fixed", headersProvider(header))
		client := &discardingRelay{in: httptest.NewRequest(http.MethodGet, "fixed://provider.example/plan", nil)}
		q := &request{method: http.MethodGet, url: client.in.URL, header: http.Header{}}
		if err := f.forward(t.Context(), client, q); err != nil {
			t.Fatal(err)
		}
		if got := client.header.Get(name) != ""; got != relayed {
			t.Errorf("%s: relayed is %t, want %t", name, got, relayed)
		}
	}
}
