package edge

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/cluster/shard/readtrace"
)

// Limits on concurrent transfers. Each holds one piece in memory, and an upload also holds its copies in the raft log.
const (
	uploadsAtOnce   = 64
	downloadsAtOnce = 128
)

const (
	// drained is how much of a rejected body is read and discarded.
	drained = 1 << 20
	// stalledTransfer is how long a client may take to send or to read one piece.
	stalledTransfer = 30 * time.Second
)

// routeServer serves a service's API.Routes.
type routeServer struct {
	*serviceHost
	routes []service.Route
	// uploads and downloads are shared by callers, and recipients divides the same uploads by their recipients.
	uploads, recipients, downloads *shares
}

// ServeHTTP implements http.Handler.
func (s *routeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := exchangeOf(r.Context())
	x.echoIDs()
	c := &routeCall{
		Exchange: x, on: s, w: w, r: r, control: http.NewResponseController(w),
		operation: operation{s.Name, "unrouted", reads}, correlation: s.edge.correlate(x),
	}
	ctx := r.Context()
	route, err := c.route(ctx)
	if s.edge.audit != nil && !route.OpenData {
		c.w = &auditingWriter{ResponseWriter: w, account: c.writeAudit, refusal: c.renderAuditFailure}
	}
	ctx, measured := s.edge.metrics.beginTraced(ctx, c.operation)
	measured.streams = route.Streams
	c.trace = measured.trace
	ctx, span := s.edge.tracing.start(ctx, c.operation)
	defer func() {
		if p := recover(); p != nil {
			c.reject(ctx, service.NewPanicError(p))
		}
		took := measured.end(x)
		s.edge.waits.report(measured, x, span, took)
		s.edge.tracing.end(span, x)
		if c.begun && x.failed != nil {
			panic(http.ErrAbortHandler) // so that the client cannot take the response for complete
		}
	}()
	if err == nil {
		err = c.serve(ctx, route)
	}
	if c.detached { // the end of the response still needs a deadline
		relay{c}.setDeadline(time.Now().Add(stalledTransfer))
	}
	if err != nil {
		c.reject(ctx, err)
	}
}

// routeCall implements service.HTTPCall.
type routeCall struct {
	*Exchange
	on        *routeServer
	operation operation
	w         http.ResponseWriter
	r         *http.Request
	control   *http.ResponseController
	trace     *readtrace.Trace
	// arguments holds the path segments that matched wildcards.
	arguments []string
	// correlation links the response to its log lines.
	correlation string
	// age bounds the staleness of what View has read.
	age age
	// begun is set once the status has been sent, after which an error can only abort the response.
	begun bool
	// leave returns the admission permit, unless the exchange is detached.
	leave func()
}

// route finds the operation.
func (c *routeCall) route(ctx context.Context) (service.Route, error) {
	rest := strings.TrimPrefix(c.r.URL.Path, c.on.API.Prefix)
	elements := strings.Split(strings.TrimSuffix(strings.TrimPrefix(rest, "/"), "/"), "/")
	var allowed []string
	for _, route := range c.on.routes {
		arguments, fits := matchPath(route.Path, elements)
		if route.Match != nil {
			fits = route.Match(c.r)
		}
		if !fits {
			continue
		}
		if route.Match != nil || slices.Contains(route.Methods, c.r.Method) {
			c.arguments, c.operation.name = arguments, route.Name
			if route.Writes {
				c.operation.effect = writes
			}
			return route, nil
		}
		allowed = append(allowed, route.Methods...)
	}
	if allowed != nil {
		c.SetHeader("Allow", strings.Join(allowed, ", "))
	}
	return service.Route{}, c.on.Errors.Unrouted(c.r.Method, rest, allowed, func() (access.Caller, error) { return c.on.edge.knownCaller(ctx, c.lookup) })
}

// matchPath matches path segments against a route's pattern.
func matchPath(path string, elements []string) (arguments []string, fits bool) {
	pattern := strings.Split(path, "/")
	if len(pattern) != len(elements) {
		return nil, false
	}
	for i, want := range pattern {
		switch {
		case want == "*" && elements[i] != "":
			arguments = append(arguments, elements[i])
		case want != elements[i]:
			return nil, false
		}
	}
	return arguments, true
}

// serve admits the request and runs its handler.
func (c *routeCall) serve(ctx context.Context, route service.Route) error {
	class := classRead
	if route.Writes {
		class = classWrite
	}
	if err := c.on.edge.auditReady(); err != nil {
		return err
	}
	in, err := c.on.edge.enter(ctx, class, c.Exchange)
	if err != nil {
		return err
	}
	ctx = in.place.Context(ctx)
	c.leave = in.leave
	defer func() {
		if !c.detached {
			in.leave()
		}
	}()
	resp, err := c.admit(ctx, route)
	if err != nil {
		return err
	}
	if c.caller != nil {
		if err := in.identified(ctx, c.Exchange, c.operation, string(c.caller.Mode)+" "+c.caller.Application); err != nil {
			return err
		}
	}
	// What the service stores to authenticate the caller, such as a nonce, is not the request's change.
	ctx = c.on.edge.withAuthor(ctx, c.Exchange, c.operation)
	if route.Streams {
		return resp(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, c.on.edge.limits.Wait)
	defer cancel()
	return resp(ctx)
}

// admit lets the service authenticate the caller, who is audited even if rejected.
func (c *routeCall) admit(ctx context.Context, route service.Route) (func(context.Context) error, error) {
	ctx, cancel := context.WithTimeout(ctx, c.on.edge.limits.Wait)
	defer cancel()
	caller, resp, err := route.Admit(ctx, c)
	if caller.Application != "" {
		c.setCaller(&caller)
	}
	return resp, err
}

// writeAudit writes the audit entry.
func (c *routeCall) writeAudit(status int) error {
	c.status = status
	if c.on.edge.audit == nil {
		return nil
	}
	defer c.trace.Since(readtrace.AuditLog, time.Now())
	return c.on.edge.audit.Append(c.on.edge.entry(c.Exchange, c.operation, nil))
}

// renderAuditFailure renders a failure to write the audit entry.
func (c *routeCall) renderAuditFailure(err error) (string, []byte) {
	c.failed = c.on.edge.failer.fail(err)
	body, contentType := c.renderFailure()
	return contentType, body
}

// reject sends an error response.
func (c *routeCall) reject(ctx context.Context, err error) {
	c.failed = c.on.edge.fail(ctx, c.Exchange, c.operation, err)
	if c.begun {
		return
	}
	if c.failed.Status == http.StatusTooManyRequests && c.w.Header().Get("Retry-After") == "" {
		c.SetHeader("Retry-After", ageSeconds(time.Second))
	}
	if c.Header("Expect") == "" { // otherwise the client has not started to send
		c.ExtendDeadline()
		_, _ = io.CopyN(io.Discard, c.r.Body, drained) // a client that is still sending would miss the response
	}
	body, contentType := c.renderFailure()
	c.Send(c.failed.Status, contentType, body)
}

// renderFailure renders the failure in the service's format.
func (c *routeCall) renderFailure() (body []byte, contentType string) {
	f := c.failed
	return c.on.Errors.RenderRoute(f.forService(c.Exchange, cmp.Or(f.MessageID, c.correlation)))
}

// plainText returns the message of a failure, for formats other than FHIR.
func plainText(f *Failure) string {
	if f.Issue != nil && f.Issue.Diagnostics != "" {
		return f.Issue.Diagnostics
	}
	return http.StatusText(f.Status)
}

// Method implements service.HTTPRequest.
func (c *routeCall) Method() string { return c.r.Method }

// Path implements service.HTTPRequest.
func (c *routeCall) Path() string { return c.r.URL.Path }

// Arguments implements service.HTTPRequest.
func (c *routeCall) Arguments() []string { return c.arguments }

// Query implements service.HTTPRequest.
func (c *routeCall) Query() url.Values { return c.r.URL.Query() }

// RawQuery implements service.HTTPRequest.
func (c *routeCall) RawQuery() string { return c.r.URL.RawQuery }

// Origin implements service.HTTPRequest.
func (c *routeCall) Origin() string { return c.on.edge.origin(c.r) }

// Authorise implements service.HTTPCall.
func (c *routeCall) Authorise(ctx context.Context) (caller access.Caller, err error) {
	_, err = c.on.defaultAdmission(service.Operation{Name: c.operation.name}, c.lookup, func() (_ access.Caller, err error) {
		caller, err = c.on.edge.knownCaller(ctx, c.lookup)
		return caller, err
	})
	if err == nil {
		err = c.on.edge.admitProxy(ctx, c.operation, &caller)
	}
	if err == nil {
		err = c.on.edge.allows(c.operation, caller)
	}
	return caller, err
}

// Identify implements service.HTTPCall.
func (c *routeCall) Identify(ctx context.Context) (access.Caller, error) {
	return c.on.edge.knownCaller(ctx, c.lookup)
}

// Header implements service.HTTPRequest.
func (c *routeCall) Header(name string) string { return c.header(name) }

// Headers implements service.HTTPRequest.
func (c *routeCall) Headers() map[string][]string { return c.r.Header }

// Request implements service.HTTPCall.
func (c *routeCall) Request() service.HTTPRequest { return c }

// Response implements service.HTTPCall.
func (c *routeCall) Response() service.HTTPResponse { return c }

// AuditAs implements service.HTTPCall.
func (c *routeCall) AuditAs(service string) { c.operation.service = service }

// Upload implements service.HTTPCall.
func (c *routeCall) Upload(recipient string, most int64, tooLong error) (io.Reader, func(), error) {
	if c.r.ContentLength > most {
		return nil, nil, tooLong
	}
	done, err := c.transfer(c.on.uploads)
	if err != nil {
		return nil, nil, err
	}
	body := uploadedBody{http.MaxBytesReader(c.w, c.r.Body, most), tooLong}
	if recipient == "" {
		return body, done, nil
	}
	if !c.on.recipients.take(recipient, 1) {
		done()
		return nil, nil, ErrTooManyTransfers
	}
	return body, func() {
		c.on.recipients.leave(recipient, 1)
		done()
	}, nil
}

// Download implements service.HTTPCall.
func (c *routeCall) Download() (done func(), err error) { return c.transfer(c.on.downloads) }

func (c *routeCall) transfer(of *shares) (done func(), err error) {
	caller := ""
	if c.caller != nil {
		caller = c.caller.Application
	}
	if !of.take(caller, 1) {
		return nil, ErrTooManyTransfers
	}
	return func() { of.leave(caller, 1) }, nil
}

// uploadedBody translates the errors of a request body.
type uploadedBody struct {
	io.Reader
	tooLong error
}

// Read implements io.Reader.
func (b uploadedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	var over *http.MaxBytesError
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return n, err
	case errors.As(err, &over):
		return n, b.tooLong
	}
	return n, ErrBodyUnread
}

// ExtendDeadline implements service.HTTPCall.
func (c *routeCall) ExtendDeadline() {
	until := time.Now().Add(stalledTransfer)
	_ = c.control.SetReadDeadline(until) // fails only without a real connection
	_ = c.control.SetWriteDeadline(until.Add(stalledTransfer))
}

// SetHeader implements service.HTTPResponse.
func (c *routeCall) SetHeader(name, value string) { c.Exchange.setHeader(name, value) }

// Send implements service.HTTPResponse.
func (c *routeCall) Send(status int, contentType string, body []byte) {
	c.status = status
	if len(body) > 0 {
		c.SetHeader(headerContentType, contentType)
	}
	c.SetHeader(headerCacheControl, "private, no-store")
	c.w.WriteHeader(status)
	if c.r.Method != http.MethodHead {
		_, _ = c.w.Write(body) // the client may have disconnected
	}
}

// Stream implements service.HTTPResponse.
func (c *routeCall) Stream(status int) io.Writer {
	c.status, c.begun = status, true
	c.SetHeader(headerCacheControl, "private, no-store")
	c.w.WriteHeader(status)
	return onlyWriter{c.w}
}

// onlyWriter hides a ResponseWriter's ReadFrom, which would use buffers of its own.
type onlyWriter struct{ io.Writer }
