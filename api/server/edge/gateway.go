package edge

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/protobuf/proto"

	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/release"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// gateway checks HTTP requests and routes them through grpc-gateway, in process.
type gateway struct {
	edge *Edge
	// routes has a mux for each service, by its first prefix, because grpc-gateway tries routes sequentially and
	// allocates for each.
	routes map[string]*runtime.ServeMux
	// bodies limits the memory of request bodies. Clients with unknown credentials have one share between them.
	bodies *shares
	// nothing is the empty, read-only header passed to grpc-gateway. The Exchange has the real one.
	nothing http.Header
	// hints is computed for the first unknown path.
	hints func() pathHints
}

// Handler returns the HTTP handler for all services. It responds to unknown paths with an OperationOutcome.
func (e *Edge) Handler() (http.Handler, error) {
	g := &gateway{edge: e, routes: map[string]*runtime.ServeMux{}, bodies: newShares(e.limits.BodiesBytes), nothing: http.Header{}}
	g.hints = sync.OnceValue(e.services.pathHints)
	for _, s := range e.services {
		if s.API.Proto.Gateway == nil || g.routes[s.base] != nil { // gRPC only, or an additional prefix
			continue
		}
		mux := runtime.NewServeMux(
			runtime.WithMarshalerOption(runtime.MIMEWildcard, rawMarshaler{}),
			runtime.SetQueryParameterParser(queryParser{}),
			runtime.WithErrorHandler(g.writeError),
			runtime.WithRoutingErrorHandler(g.routingError),
			runtime.WithForwardResponseOption(g.writeStatus),
			runtime.WithDisablePathLengthFallback(),
			runtime.WithDisableHTTPMethodOverride(),
		)
		if err := s.API.Proto.Gateway(context.Background(), mux); err != nil {
			return nil, err
		}
		g.routes[cmp.Or(s.base, s.API.Prefix)] = mux
	}
	return g, nil
}

// Server returns an HTTP server with all timeouts set, so that slow clients cannot hold connections indefinitely.
func (e *Edge) Server(handler http.Handler) *http.Server {
	return &http.Server{
		Handler:           notingWrites(e.withLengths(e.balancers.withClients(handler))),
		ConnContext:       withPacedConn,
		ConnState:         noteConnState,
		ReadHeaderTimeout: e.limits.HeaderTime,
		ReadTimeout:       e.limits.RequestTime,
		WriteTimeout:      e.limits.writeTimeout(),
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    e.limits.HeaderBytes,
		ErrorLog:          slog.NewLogLogger(ServerLogHandler{e.log.Handler()}, slog.LevelWarn),
	}
}

// begin returns the exchange of a request, and a context that has it.
func (g *gateway) begin(w http.ResponseWriter, r *http.Request) (context.Context, *Exchange) {
	r.URL.Path = g.edge.services.expandPath(r.URL.Path)
	x := &Exchange{carrier: httpCarrier{r.Header, w.Header()}, method: r.Method, path: r.URL.Path, tls: r.TLS}
	x.remote, x.query = r.RemoteAddr, r.URL.RawQuery
	if r.Header.Get("Origin") != "" {
		setCORSHeaders(w.Header())
	}
	return withExchange(r.Context(), x), x
}

// ServeHTTP implements http.Handler.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, x := g.begin(w, r)
	service, rest := g.edge.services.At(r.URL.Path)
	if err := g.prepare(r, service); err != nil {
		g.reject(ctx, w, x, err)
		return
	}
	if service != nil && service.base != "" && (rest == "" || rest == "/") {
		r.URL.Path = service.base
	}
	page := g.edge.pages[r.URL.Path]
	if preflight(r) && (service != nil || page.Serve != nil) {
		x.echoIDs()
		_, behind := g.edge.access.(access.Gateway)
		setPreflightHeaders(w.Header(), r.Header.Values("Access-Control-Request-Headers"), behind)
		w.WriteHeader(http.StatusOK)
		return
	}
	if page.Serve != nil {
		page.Serve(ctx, w, r, x)
		return
	}
	if g.serveDirectly(ctx, w, r, x) {
		return
	}
	if service.streams != nil {
		service.streams.ServeHTTP(w, r.WithContext(ctx))
		return
	}
	write := g.edge.writeRoutes.find(x).known()
	if err := g.checkBody(r, x, write != nil); err != nil {
		g.reject(ctx, w, x, err)
		return
	}
	if g.shed(ctx, w, r, x, write) {
		return
	}
	var body io.ReadCloser = http.NoBody
	if hasBody(r) {
		arriving := &arrivingBody{r.Body, g.bodies, g.edge.credentials.application(x), 0, func() string { return g.edge.identifyEarly(ctx, x) }}
		defer func() { g.bodies.leave(arriving.application, arriving.bytes) }()
		raw, err := g.body(w, r, arriving)
		if err != nil {
			g.reject(ctx, w, x, err)
			return
		}
		body, x.body = raw, raw.data
	}
	inner := r.WithContext(ctx)
	inner.Header, inner.Body, inner.RemoteAddr, inner.Host = g.nothing, body, "", ""
	if r.Method == http.MethodHead { // served as GET; net/http drops the body
		inner.Method, x.method = http.MethodGet, http.MethodGet
	}
	if isFormSearch(r, service, rest) {
		if err := g.convertFormSearch(inner, x, service); err != nil {
			g.reject(ctx, w, x, err)
			return
		}
	}
	defer func() { x.memory.end() }()
	g.routes[cmp.Or(service.base, service.API.Prefix)].ServeHTTP(w, inner)
}

// prepare rejects invalid URLs and ensures that the path is decoded exactly once. An encoded slash is rejected, because
// it would change the path's structure.
func (g *gateway) prepare(r *http.Request, s *Mounted) error {
	if len(r.URL.Path)+len(r.URL.RawQuery) > g.edge.limits.QueryBytes {
		return limitError{ErrQueryTooLong, g.edge.limits.QueryBytes, "bytes"}
	}
	if s != nil && s.API.OpaqueURLs {
		return nil
	}
	if _, err := url.ParseQuery(r.URL.RawQuery); r.URL.RawQuery != "" && err != nil {
		return ErrMalformedQuery
	}
	if strings.Contains(strings.ToLower(r.URL.RawPath), "%2f") {
		_, rest := g.edge.services.At(r.URL.RawPath)
		return &UnsupportedPathError{rest}
	}
	r.URL.RawPath = ""
	return nil
}

// serveDirectly serves health checks, metadata and unknown paths, and reports whether it did.
func (g *gateway) serveDirectly(ctx context.Context, w http.ResponseWriter, r *http.Request, x *Exchange) bool {
	s, rest := g.edge.services.At(r.URL.Path)
	of, isPing := strings.CutSuffix(r.URL.Path, "/_ping")
	switch {
	case isPing && g.edge.pages[of].HasPing:
		g.ping(ctx, w, r, x)
	case s == nil:
		g.reject(ctx, w, x, g.hints().notFound(r.URL.Path))
	case rest == metadataPath && s.statement != nil, rest == "/_status" && s.API.PlainStatus:
		g.describeService(ctx, w, r, s, rest)
	case rest == "/_status" && s.API.StatusNeedsKey && r.Header.Get("apikey") == "":
		g.reject(ctx, w, x, issues.Unauthorised("Missing apikey header"))
	case rest == "/_ping" || rest == "/_status":
		g.ping(ctx, w, r, x)
	default:
		return false
	}
	return true
}

// describeService serves a service's CapabilityStatement or its plain status, neither of which needs a token. The status
// is OK if the node can read the control group, which holds the permissions.
func (g *gateway) describeService(ctx context.Context, w http.ResponseWriter, r *http.Request, s *Mounted, rest string) {
	x := exchangeOf(ctx)
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		g.reject(ctx, w, x, s.Unrouted(ctx, x, rest))
		return
	}
	x.echoIDs()
	w.Header().Set(headerCacheControl, "no-store")
	if rest == metadataPath {
		g.edge.writeStatement(w, r, x, s)
		return
	}
	w.Header().Set(headerContentType, "text/plain")
	fresh := base.Recent(time.Second)
	err := backend.ViewFunc(g.edge.cluster, fresh)(ctx, record.ControlPrefix, func(r record.Reader) error {
		_, _, err := r.Get(record.Key{Subject: record.ControlPrefix, Table: record.PointerPermissions})
		return err
	})
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, "Service unavailable")
		return
	}
	_, _ = io.WriteString(w, "OK")
}

// ping serves /_ping and /_status. The latter also has the health check that monitors of the national services read.
func (g *gateway) ping(ctx context.Context, w http.ResponseWriter, r *http.Request, x *Exchange) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		g.reject(ctx, w, x, ErrUnsupportedMethod)
		return
	}
	x.echoIDs()
	w.Header().Set(headerCacheControl, "no-store")
	w.Header().Set(headerContentType, "application/json")
	commit := release.Current().Commit
	var checks json.RawMessage
	if strings.HasSuffix(r.URL.Path, "/_status") {
		checks = json.RawMessage(`{"healthcheck":{"status":"pass"}}`)
	}
	_ = json.NewEncoder(w).Encode(struct {
		Status    string          `json:"status"`
		Version   string          `json:"version"`
		Revision  string          `json:"revision"`
		ReleaseID string          `json:"releaseId"`
		CommitID  string          `json:"commitId"`
		Checks    json.RawMessage `json:"checks,omitempty"`
	}{"pass", release.Tag, commit, release.Tag, commit, checks})
}

func hasBody(r *http.Request) bool { return r.Body != nil && r.Body != http.NoBody }

// checkBody rejects a body that is encoded, or that would use memory although the gate is full. A request
// that is not known to be a write may be a search.
func (g *gateway) checkBody(r *http.Request, x *Exchange, isWrite bool) error {
	if !hasBody(r) {
		return nil
	}
	if encoding := r.Header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return ErrEncodedBody
	}
	if isWrite || !g.edge.gate.full(classRead) { // the smaller pool
		return nil
	}
	freshness, _ := freshnessOf(x) // Serve reports the error
	if g.edge.gate.full(operation{effect: reads}.class(freshness)) {
		return ErrTooManyCalls
	}
	return nil
}

// body reads the whole request body. Reading it in the marshaler would lose the type of any error.
func (g *gateway) body(w http.ResponseWriter, r *http.Request, arriving io.ReadCloser) (*rawBody, error) {
	data, err := readAnnounced(g.limitBody(w, r, arriving), r.ContentLength)
	if err != nil {
		return nil, bodyReadError(err)
	}
	return &rawBody{contentType: r.Header.Get(headerContentType), data: data}, nil
}

// limitBody returns a reader that fails if body exceeds the limit for the request's path.
func (g *gateway) limitBody(w http.ResponseWriter, r *http.Request, body io.ReadCloser) io.Reader {
	most := g.edge.limits.BodyBytes
	if s, rest := g.edge.services.At(r.URL.Path); s != nil {
		most = max(most, s.API.BodyLimits[rest])
	}
	return http.MaxBytesReader(w, body, int64(most))
}

// bodyReadError returns the error to report for a body that could not be read.
func bodyReadError(err error) error {
	switch over, isOver := errors.AsType[*http.MaxBytesError](err); {
	case isOver:
		return limitError{ErrBodyTooLarge, int(over.Limit), "bytes"}
	case errors.Is(err, ErrTooManyCalls):
		return err
	}
	return ErrBodyUnread
}

// announcedBytes is the largest body whose buffer is allocated in advance. A request's headers may use as much.
const announcedBytes = 32 << 10

// readAnnounced is io.ReadAll without copies for a small body of known length.
func readAnnounced(body io.Reader, length int64) ([]byte, error) {
	if length <= 0 || length > announcedBytes {
		return io.ReadAll(body)
	}
	data := bytes.NewBuffer(make([]byte, 0, length+bytes.MinRead))
	_, err := data.ReadFrom(body)
	return data.Bytes(), err
}

// arrivingBody charges a body's bytes as they arrive, so that a large Content-Length alone reserves nothing.
type arrivingBody struct {
	io.ReadCloser
	all         *shares
	application string
	bytes       int
	// meet authenticates a request with unknown credentials, and returns its application.
	meet func() string
}

// Read implements io.Reader. It returns ErrTooManyCalls if the memory for bodies is exhausted.
func (a *arrivingBody) Read(b []byte) (int, error) {
	n, err := a.ReadCloser.Read(b)
	if n > 0 && !a.all.take(a.application, n) && !a.chargeApplication(n) {
		return n, ErrTooManyCalls
	}
	a.bytes += n
	return n, err
}

// chargeApplication authenticates the request when the anonymous share is full, and charges the body to its application
// instead. Otherwise anonymous clients could lock out a client that only writes as soon as it renews its token.
func (a *arrivingBody) chargeApplication(n int) bool {
	if a.application != "" {
		return false
	}
	whose := a.meet()
	if whose == "" || !a.all.take(whose, a.bytes+n) {
		return false
	}
	a.all.leave("", a.bytes)
	a.application = whose
	return true
}

// reject rejects a request that did not reach an operation.
func (g *gateway) reject(ctx context.Context, w http.ResponseWriter, x *Exchange, err error) {
	x.echoIDs()
	op := operation{"edge", "refused", reads}
	measured := g.edge.metrics.begin(op)
	ctx, span := g.edge.tracing.start(ctx, op)
	x.failed = g.edge.fail(ctx, x, op, err)
	if s, _ := g.edge.services.At(x.path); s != nil {
		if err := g.edge.writeAudit(x, op, x.failed); err != nil {
			x.failed = g.edge.fail(ctx, x, op, err)
		}
	}
	measured.end(x)
	g.edge.tracing.end(span, x)
	x.failed.write(w)
}

// writeError is grpc-gateway's error handler. Operations return a Failure; any other error comes from grpc-gateway.
func (g *gateway) writeError(ctx context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, _ *http.Request, err error) {
	var failure *Failure
	if errors.As(err, &failure) {
		failure.write(w)
		return
	}
	g.reject(ctx, w, exchangeOf(ctx), err)
}

// routingError responds in the service's format to a request that matches none of its routes.
func (g *gateway) routingError(ctx context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, _ int) {
	s, rest := g.edge.services.At(r.URL.Path)
	if s == nil { // normally handled by serveDirectly
		g.reject(ctx, w, exchangeOf(ctx), noSuchPath())
		return
	}
	x := exchangeOf(ctx)
	in, err := g.edge.enter(ctx, classRead, x) // some services authenticate the caller first
	if err == nil {
		defer in.leave()
		err = s.Unrouted(ctx, x, rest)
	}
	g.reject(ctx, w, x, err)
}

// write sends the error response.
func (f *Failure) write(w http.ResponseWriter) {
	body := f.outcome()
	h := w.Header()
	h.Set(headerContentType, cmp.Or(f.ContentType, contentTypeFHIR))
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(f.Status)
	_, _ = w.Write(body) // the client may have disconnected
}

// kernelBytes is the size up to which a response fits in the socket buffer, and so need not be tracked.
const kernelBytes = 64 << 10

// writeStatus reserves memory for a successful response and writes its status.
func (g *gateway) writeStatus(ctx context.Context, w http.ResponseWriter, m proto.Message) error {
	x := exchangeOf(ctx)
	if body, ok := m.(*httpbody.HttpBody); ok && len(body.GetData()) > kernelBytes {
		if err := g.edge.reserveResponse(x, len(body.GetData())); err != nil {
			return err
		}
	}
	if x.status != 0 && x.status != http.StatusOK {
		w.WriteHeader(x.status)
	}
	return nil
}
