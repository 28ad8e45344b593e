package retrieval

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/consensus/dial"
)

const (
	defaultTimeoutSeconds = 60
	defaultConcurrency    = 64
	maxResponseBytes      = 256 << 20
	connectTimeout        = 5 * time.Second
	// idleTimeout is shorter than the keep-alive time of common servers. Requests are not retried, so one that is sent
	// just as the provider closes an idle connection fails.
	idleTimeout = 1500 * time.Millisecond
)

// forwarder sends requests to providers. It is safe for concurrent use.
type forwarder struct {
	transport *http.Transport
	buffers   bufferPool
	failures  failureLog

	mu sync.Mutex
	// inFlight counts requests by the receiver's ASID.
	inFlight map[string]int
}

// newForwarder returns a forwarder that ignores proxy variables and uses only HTTP/1.1. Each request then has its own
// connection, so a slow client delays no other, and TCP limits how far the provider can run ahead.
func newForwarder(c Config, log *slog.Logger) *forwarder {
	if c.Dial == nil {
		c.Dial = (&dial.Dialer{Timeout: connectTimeout}).DialContext
	}
	secure := &tlsDialer{Config: c, chosen: map[string]versionChoice{}}
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	return &forwarder{inFlight: map[string]int{}, failures: failureLog{log: log}, transport: &http.Transport{
		DialContext: c.dial, DialTLSContext: secure.dialTLS, Protocols: &protocols,
		MaxIdleConns: 1024, MaxIdleConnsPerHost: defaultConcurrency, IdleConnTimeout: idleTimeout,
		DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
	}}
}

// acquire takes one of a receiver's slots without waiting.
func (f *forwarder) acquire(receiver directory.System) (release func(), ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.inFlight[receiver.ASID] >= cmp.Or(receiver.Concurrency, defaultConcurrency) {
		return nil, false
	}
	f.inFlight[receiver.ASID]++
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.inFlight[receiver.ASID]--; f.inFlight[receiver.ASID] == 0 {
			delete(f.inFlight, receiver.ASID)
		}
	}, true
}

// forward sends a request to its provider, and streams the response to the client.
func (f *forwarder) forward(ctx context.Context, client service.Relay, q *request) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	t := &transfer{client: client, timeout: time.Duration(cmp.Or(q.receiver.Timeout, defaultTimeoutSeconds)) * time.Second}
	t.cancelled = func() error { return context.Cause(ctx) }
	t.watchdog = time.AfterFunc(t.timeout, func() { cancel(&failure{cause: causeTimeout}) })
	defer t.watchdog.Stop()
	in := client.Incoming().WithContext(ctx)
	in.Header, in.Body, in.ContentLength, in.Trailer = q.header, nil, 0, nil
	proxy := httputil.ReverseProxy{
		Transport: f.transport, BufferPool: &f.buffers, Rewrite: q.rewrite, ModifyResponse: t.begin,
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) {
			t.err = cmp.Or[error](t.err, t.cancelled(), failureOf(err, causeNoResponse))
		},
	}
	proxy.ServeHTTP(t, in)
	if failed, ok := errors.AsType[*failure](t.err); ok {
		return f.fail(q, failed)
	}
	return t.err
}

// fail logs why a request has failed, and returns the error for its client.
func (f *forwarder) fail(q *request, failed *failure) error {
	f.failures.record(q, failed)
	switch failed.cause {
	case causeTimeout:
		return timedOut(q)
	case causeTooLarge:
		return newIssue(http.StatusBadGateway, "too-long", "RESPONSE_TOO_LARGE").WithLimit(maxResponseBytes, "bytes")
	case causeBusy:
		return newIssue(http.StatusServiceUnavailable, "throttled", "TOO_MANY_REQUESTS_TO_MESSAGERECEIVER_"+q.receiver.ASID).
			WithLimit(cmp.Or(q.receiver.Concurrency, defaultConcurrency), "requests in progress to this receiver")
	}
	return unreachable(q)
}

func unreachable(q *request) error {
	return reject(http.StatusBadGateway, "ERROR_COMMUNICATING_TO_ENDPOINT_URL_"+originOf(q.target))
}

func timedOut(q *request) error {
	return reject(http.StatusGatewayTimeout, "TIMEOUT_WAITING_FOR_ENDPOINT_URL_"+originOf(q.target)).
		WithLimit(cmp.Or(q.receiver.Timeout, defaultTimeoutSeconds), "seconds of waiting for this receiver")
}

// rewrite completes the outgoing request, from which ReverseProxy has removed the hop-by-hop and forwarding headers.
func (q *request) rewrite(r *httputil.ProxyRequest) {
	out := r.Out
	out.URL, out.Host, out.TransferEncoding = q.url, "", nil
	maps.DeleteFunc(out.Header, func(name string, _ []string) bool { return isPrivateRequestHeader(strings.ToLower(name)) })
	for _, name := range requiredHeaders { // the client may have listed them in Connection
		out.Header.Set(name, q.header.Get(name))
	}
	address, _, _ := net.SplitHostPort(r.In.RemoteAddr)
	if strings.Contains(address, ":") {
		address = `"[` + address + `]"`
	}
	out.Header.Set("Forwarded", "for="+cmp.Or(address, "unknown"))
	// net/http repeats a GET if a reused connection closes without a response, unless it has a body that cannot be
	// rewound. An empty body with the identity encoding prevents that, and adds nothing to the request.
	if len(q.body) > 0 || q.method == http.MethodGet {
		out.Body, out.GetBody, out.ContentLength = io.NopCloser(bytes.NewReader(q.body)), nil, int64(len(q.body))
		out.TransferEncoding = []string{"identity"}
	}
}

// isPrivateRequestHeader reports whether a header, in lower case, must not reach a provider.
func isPrivateRequestHeader(name string) bool {
	switch name {
	case "cookie", "connection", "upgrade", "te", "expect":
		return true
	case "x-http-method", "x-http-method-override", "x-method-override", "x-original-url", "x-rewrite-url":
		return true // they would replace the method or path that was checked
	}
	return access.IsIdentityHeader(name)
}

// isOriginHeader reports whether a browser would apply a response header, in canonical form, to the node's origin.
func isOriginHeader(name string) bool {
	switch name {
	case "Set-Cookie", "Alt-Svc", "Strict-Transport-Security", "Clear-Site-Data", "Service-Worker-Allowed", "Nel", "Report-To":
		return true
	}
	return strings.HasPrefix(name, "Access-Control-")
}

// isBalancerHeader reports whether a load balancer in front of the node would obey a response header, in canonical
// form. A provider could otherwise make it send another path's response, or one of its own files.
func isBalancerHeader(name string) bool {
	switch name {
	case "X-Sendfile", "X-Sendfile2", "X-Lighttpd-Send-File", "X-Reproxy-Url":
		return true
	}
	return strings.HasPrefix(name, "X-Accel-")
}

// transfer is both ends of ReverseProxy's copy: the provider's response body and the client's ResponseWriter. It records
// a failure in err and ends the copy with io.EOF, because ReverseProxy would log the error and panic.
type transfer struct {
	client service.Relay
	// watchdog runs only while the proxy waits for the provider, so that a slow client does not trigger it.
	watchdog *time.Timer
	timeout  time.Duration
	// cancelled returns the reason why the request was cancelled, or nil. Nothing that arrives afterwards is forwarded,
	// because a provider that sees the cancellation may end an unfinished response as if it were complete.
	cancelled func() error

	body     io.ReadCloser
	received int64
	err      error
}

// begin sends the status and headers of the provider's final response, after the audit entry.
func (t *transfer) begin(response *http.Response) error {
	t.watchdog.Stop()
	switch h := response.Header; {
	case t.cancelled() != nil:
		t.err = t.cancelled()
	case response.StatusCode < http.StatusOK:
		t.err = &failure{cause: causeNoResponse}
	case response.ContentLength > maxResponseBytes:
		t.err = &failure{cause: causeTooLarge}
	default:
		maps.DeleteFunc(h, func(name string, _ []string) bool { return isOriginHeader(name) || isBalancerHeader(name) })
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", "sandbox")
		t.body, response.Body = response.Body, t
		t.err = t.client.Begin(response.StatusCode, h)
		// Relay flushes every write. Hide the length and type, for which ReverseProxy would start a flushing goroutine.
		response.ContentLength, response.Header = 0, http.Header{}
	}
	return t.err
}

// Read implements io.Reader.
func (t *transfer) Read(p []byte) (int, error) {
	if t.err != nil || t.body == http.NoBody {
		return 0, io.EOF
	}
	t.watchdog.Reset(t.timeout)
	n, err := t.body.Read(p)
	t.watchdog.Stop()
	switch t.received += int64(n); {
	case t.cancelled() != nil:
		t.err = t.cancelled()
	case t.received > maxResponseBytes:
		t.err = &failure{cause: causeTooLarge}
	case err != nil && err != io.EOF:
		t.err = failureOf(err, causeCutShort)
	default:
		return n, err
	}
	return 0, io.EOF
}

// Close implements io.Closer.
func (t *transfer) Close() error { return t.body.Close() }

// Header implements http.ResponseWriter. It discards informational responses and trailers.
func (t *transfer) Header() http.Header { return http.Header{} }

// WriteHeader implements http.ResponseWriter. It does nothing, because begin sends the status.
func (t *transfer) WriteHeader(int) {}

// Write implements http.ResponseWriter.
func (t *transfer) Write(p []byte) (int, error) {
	_, t.err = t.client.Write(p)
	return len(p), nil
}

const bufferBytes = 32 << 10

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

// Get implements httputil.BufferPool.
func (p *bufferPool) Get() []byte {
	if buffer, ok := p.pool.Get().(*[bufferBytes]byte); ok {
		return buffer[:]
	}
	return make([]byte, bufferBytes)
}

// Put implements httputil.BufferPool.
func (p *bufferPool) Put(buffer []byte) { p.pool.Put((*[bufferBytes]byte)(buffer)) }
