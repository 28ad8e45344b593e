package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/mirror"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/service"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/backend"
	"vertebra/api/server/pauses"
	"vertebra/api/server/quota"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/shard/readtrace"
	"vertebra/cluster/slowlog"
)

// Edge serves the requests of all services. It is safe for concurrent use and has no background goroutines.
type Edge struct {
	cluster Cluster
	access  access.Authenticator
	random  io.Reader
	limits  Limits
	failer  *errorMapper
	metrics *metrics
	tracing tracing
	waits   *waitReporter
	log     *slog.Logger
	// gate limits concurrent requests, and rates limits their frequency. known attributes a request to an application
	// before it is authenticated.
	gate        *gate
	writes      writeAdmission
	rates       *rates
	credentials *credentialCache
	// writeRoutes lets the gate reject a write before its body is read.
	writeRoutes writeRoutes
	// scheduler paces background work. loadGroups holds a token for each paced group of loaded records in progress.
	scheduler  *background.Scheduler
	loadGroups chan struct{}
	// responses limits the memory of unread responses.
	responses *responseBudget
	// builders holds a token for each large response that is being built.
	builders chan struct{}
	pager    *paging.Pager
	mirrors  func(context.Context) (mirror.Set, error)
	// public and links are Config.Public and Config.Links.
	public   bool
	links    func() string
	services Services
	// sandbox is Config.Sandbox.
	sandbox bool
	// rules holds the access policies by service name.
	rules map[string]access.Policy
	// override is Endpoints.Override, and faults counts the writes that fail validation.
	override func(ctx context.Context, application string) (validate.RuleSet, error)
	faults   *faultCounts
	// pages holds the endpoints that belong to no service, by path.
	pages map[string]Page
	// members lists the nodes of the cluster.
	members func() []backend.Member
	// receipts is nil unless the audit log is shipped.
	receipts *receiptIssuer
	// audit is Config.Audit. entries pools the slices in which batches collect their entries.
	audit   AuditLog
	entries sync.Pool
	// balancers is Config.Balancers.
	balancers Balancers
	// connections limits the connections of both listeners.
	connections *connectionLimit
}

// Page is an endpoint that belongs to no service, such as the token endpoint.
type Page struct {
	Serve func(ctx context.Context, w http.ResponseWriter, r *http.Request, x *Exchange)
	// HasPing adds a /_ping path below the endpoint.
	HasPing bool
}

// Config configures an Edge.
type Config struct {
	Cluster Cluster
	// Access authenticates callers.
	Access access.Authenticator
	// Random is the source of IDs. It must be safe for concurrent use.
	Random io.Reader
	Limits Limits
	// If set, Audit records every request before its response is sent.
	Audit AuditLog
	// If set, Quotas enforces rate limits across the cluster.
	Quotas *quota.Ledger
	// If set, Links returns the base URL for links, such as https://spine.example. The default is that of the national
	// services.
	Links func() string
	// Public reports that an operator configured that URL. Otherwise it is this node's address.
	Public bool
	// Sandbox becomes service.Env.Sandbox.
	Sandbox bool
	// Balancers lists the load balancers whose forwarded addresses are trusted.
	Balancers Balancers
	// If set, Log receives internal errors.
	Log *slog.Logger
	// If set, CoreWait replaces the runtime's measure of scheduling latency since the previous call. It may be
	// called concurrently.
	CoreWait func() time.Duration
	// If set, Tracer creates a span for each request.
	Tracer trace.Tracer
	// If set, SlowLog receives the slow requests.
	SlowLog *slowlog.Log
	// If set, AskNodes sends a query to the SlowLog of every node.
	AskNodes func(context.Context, slowlog.Query) slowlog.Report
	// Mirrors returns the services' mirrors.
	Mirrors func(context.Context) (mirror.Set, error)
}

// New returns an Edge without services.
func New(c Config) *Edge {
	e := &Edge{
		cluster: c.Cluster, access: c.Access, random: c.Random, limits: c.Limits.WithDefaults(),
		log: c.Log, metrics: newMetrics(), tracing: tracing{c.Tracer}, links: c.Links, public: c.Public,
		faults: newFaultCounts(), mirrors: c.Mirrors, writeRoutes: newWriteRoutes(), waits: newWaitReporter(c.SlowLog),
		balancers: c.Balancers, sandbox: c.Sandbox,
	}
	e.faults.share(c.SlowLog, c.AskNodes)
	if e.links == nil {
		e.links = func() string { return "https://api.service.nhs.uk" }
	}
	if c.Audit != nil {
		e.audit, e.receipts, e.cluster = c.Audit, newReceiptIssuer(c.Audit), auditedCluster{c.Cluster}
	}
	if e.log == nil {
		e.log = slog.New(slog.DiscardHandler)
	}
	e.connections = newConnectionLimit(e.log)
	coreWait := CoreWait
	if c.CoreWait != nil {
		coreWait = func() func() time.Duration { return c.CoreWait }
	}
	e.gate = newGate(e.limits, coreWait(), e.metrics.adjusted)
	e.members = c.Cluster.Members
	e.scheduler = c.Cluster.Scheduler()
	e.loadGroups = make(chan struct{}, max(2, e.scheduler.Cores()))
	e.builders = make(chan struct{}, max(2, e.scheduler.Cores()))
	e.pager = paging.New(func(ctx context.Context) ([]byte, error) { return archive.Secret(ctx, c.Cluster, c.Random) })
	e.credentials, e.responses = newCredentialCache(), newResponseBudget(e.limits, e.metrics.responseBytes)
	e.rates = &rates{edge: e, ledger: c.Quotas, owns: map[string]*cached[applicationLimit]{}}
	e.rates.limits.Store(&cached[quota.Limits]{})
	e.gate.weightOf = e.rates.weight
	e.initWrites(coreWait)
	return e
}

// Endpoints lists the services and endpoints of an Edge.
type Endpoints struct {
	Services Services
	// Rules holds the access policies of endpoints that belong to no service.
	Rules map[string]access.Policy
	// Pages holds those endpoints by path.
	Pages map[string]Page
	// ApplicationName returns an application's display name, or "".
	ApplicationName func(ctx context.Context, application string) (string, error)
	// Override returns the rules of form that only warn for an application, and the national rules that reject.
	Override func(ctx context.Context, application string) (validate.RuleSet, error)
}

// Install installs the services, and registers their metrics unless metrics is nil. Call it once, before the first
// request.
func (e *Edge) Install(o Endpoints, metrics prometheus.Registerer) error {
	e.services, e.failer = o.Services, &errorMapper{o.Services.Errors(), e.random}
	e.pages = map[string]Page{nodesPath: {Serve: e.serveNodes}}
	maps.Copy(e.pages, o.Pages)
	maps.Copy(e.rules, o.Rules)
	e.override = o.Override
	e.rates.named, e.rates.declared = o.ApplicationName, map[string]int{}
	for _, s := range o.Services {
		if s.API.RateLimit > 0 {
			e.rates.declared[s.Name] = s.API.RateLimit
		}
	}
	if metrics == nil {
		return nil
	}
	m := e.metrics
	all := []prometheus.Collector{m.requests, m.seconds, m.inFlight, m.limit, m.coreWait, m.shed, m.limited, m.responseBytes,
		m.responses, m.reads, m.waited, e.waits.requests, e.waits.seconds,
		e.faults.invalid, e.faults.rejections, e.faults.warnings, e.writes.gauge()}
	for _, s := range o.Services {
		all = append(all, s.Hooks.Metrics...)
	}
	for _, c := range all {
		if err := metrics.Register(c); err != nil {
			return err
		}
	}
	return nil
}

// AuditedCluster returns the cluster, wrapped so that access to a patient is added to the request's audit entry.
func (e *Edge) AuditedCluster() Cluster { return e.cluster }

// operation identifies a service's operation in metrics and logs.
type operation struct {
	service, name string
	effect        effect
}

// effect says whether an operation changes anything.
type effect uint8

const (
	reads effect = iota
	writes
)

// class returns the admission class of a request.
func (o operation) class(f base.Freshness) class {
	switch {
	case o.effect == writes:
		return classWrite
	case f.Level == base.Linearizable:
		return classRead
	}
	return classBounded
}

// call is a request in progress. It implements service.Call.
type call struct {
	*Exchange
	edge      *Edge
	operation operation
	caller    access.Caller
	// If set, behalf is the organisation that is included in request IDs.
	behalf    string
	freshness base.Freshness
	// observing guards position and age while the handler runs, because it may read in parallel.
	observing sync.Mutex
	// position covers everything that was read or written, and is sent with the response.
	position base.Position
	// pauses confirms the permissions on which the request has relied.
	pauses pauses.Check
	// age tracks the oldest data read, for the Age header.
	age age
	// If set, redaction is applied to the response. It is nil for unrestricted patients.
	redaction *redaction
	// If set, shared is the view that a group of reads in a batch shares.
	shared *sharedView
	// If set, uncorrected is the body that the client sent, and the handler is reading a corrected one.
	uncorrected []byte
}

// authenticate identifies the caller of the context's exchange. It rejects a certificate-bound token on a connection with
// another certificate, and a SMART token outside its service.
func authenticate(ctx context.Context, who access.Authenticator, header access.Headers) (access.Caller, error) {
	caller, err := who.Identify(ctx, header)
	if err == nil && (caller.Certificate != "" && caller.Certificate != exchangeOf(ctx).certificate() ||
		caller.SMART != nil && !caller.SMART.CoversPath(exchangeOf(ctx).path)) {
		return access.Caller{}, access.InvalidToken()
	}
	return caller, err
}

// begin starts the metrics, span and deadline of a request. The returned function ends them and writes the audit entry.
// It takes the result of recover and any failure so far, and returns the failure to report.
func (e *Edge) begin(ctx context.Context, x *Exchange, op operation) (context.Context, func(panicking any, failure *Failure) *Failure) {
	if op.effect == writes && !x.batched {
		x.root().writes = true
	}
	ctx, measured := e.metrics.beginTraced(ctx, op)
	ctx, span := e.tracing.start(ctx, op)
	if e.audit != nil {
		if at, _ := ctx.Value(exchangeKey{}).(*Exchange); at != x && !x.batched {
			ctx = withExchange(ctx, x) // so that reads reach its audit entry
		}
		ctx = e.withAuthor(ctx, x, op)
	}
	ctx, cancel := context.WithTimeout(ctx, syncWait(x.header(headerSyncWait), e.limits.Wait))
	return ctx, func(panicking any, failure *Failure) *Failure {
		cancel()
		op := measured.op // a second copy would enlarge the closure
		if panicking != nil {
			failure = e.fail(ctx, x, op, service.NewPanicError(panicking))
		}
		auditing := time.Now()
		if err := e.writeAudit(x, op, failure); err != nil {
			failure = e.fail(ctx, x, op, err)
		}
		measured.trace.Since(readtrace.AuditLog, auditing)
		x.failed = failure
		took := measured.end(x)
		e.waits.report(measured, x, span, took)
		e.tracing.end(span, x)
		return failure
	}
}

// guard runs work as a request, and converts its error or panic to a Failure.
func (e *Edge) guard(ctx context.Context, x *Exchange, op operation, work func(context.Context) error) (failure *Failure) {
	ctx, end := e.begin(ctx, x, op)
	defer func() { failure = end(recover(), failure) }()
	err := e.auditReady()
	if err == nil {
		err = work(ctx)
	}
	if err != nil {
		return e.fail(ctx, x, op, err)
	}
	return nil
}

// issueResponse converts an issue with a success status, such as TOO_MANY_MATCHES, to a response. Other errors remain
// errors.
func (e *Edge) issueResponse(c *call, err error) (*httpbody.HttpBody, error) {
	failure := e.failer.fail(err)
	if failure.Status >= http.StatusBadRequest {
		return nil, failure
	}
	return c.reply(fhir.Response{Status: failure.Status, Body: fhir.OutcomeJSON(failure.Issue)}), nil
}

// fail converts an error to a Failure in the service's format, and sets the response headers.
func (e *Edge) fail(ctx context.Context, x *Exchange, op operation, err error) *Failure {
	failure := e.logFailure(ctx, op, err)
	failure.setHeaders(x)
	if failure.Status == http.StatusUnauthorized {
		// A 401 names the authentication scheme (RFC 9110, section 15.5.2) and reports an invalid token (RFC 6750,
		// section 3).
		challenge := "Bearer"
		if refusal, ok := errors.AsType[*access.AuthError](err); ok && *refusal == *access.InvalidToken() {
			challenge = `Bearer error="invalid_token"`
		}
		x.setHeader("WWW-Authenticate", challenge)
	}
	e.setErrorDetail(x, op, failure)
	e.formatFailure(failure, x)
	return failure
}

// setHeaders sets the response headers that control retries and caching.
func (f *Failure) setHeaders(x *Exchange) {
	if after := f.RetryAfter; after > 0 {
		if f.Status == http.StatusServiceUnavailable {
			after = max(after, unavailableRetry)
		}
		x.setHeader("Retry-After", ageSeconds(after))
	}
	x.setHeader(headerCacheControl, "private, no-store")
}

// logFailure converts an error to a Failure, and logs it if it is internal.
func (e *Edge) logFailure(ctx context.Context, op operation, err error) *Failure {
	failure := e.failer.fail(err)
	if failure.Fault {
		e.log.LogAttrs(ctx, slog.LevelError, "request failed", slog.String("code", failure.Name),
			slog.String("message_id", failure.MessageID), slog.String("service", op.service),
			slog.String("operation", op.name), slog.String("error", describe(failure.Cause)))
	}
	return failure
}

// describe returns the types in an error's chain, or the stack of a panic. It omits error texts, which may quote
// personal data.
func describe(err error) string {
	var p *service.PanicError
	if errors.As(err, &p) {
		return p.Trace
	}
	text := ""
	for ; err != nil; err = errors.Unwrap(err) {
		text += fmt.Sprintf("%T ", err)
	}
	return text
}

// reply sets the response headers and returns the body.
func (c *call) reply(a fhir.Response) *httpbody.HttpBody {
	c.status = a.Status
	if a.Version != 0 {
		c.setHeader("Etag", fhir.ETag(a.Version))
	}
	c.setHeader(headerCacheControl, "private, no-store")
	if !c.position.IsZero() {
		c.setHeader(headerPosition, c.position.String())
	}
	if age, known := c.age.now(); known {
		c.setHeader("Age", ageSeconds(age))
	}
	for name, value := range a.Header {
		c.setHeader(name, value)
	}
	if _, plain := c.carrier.(httpCarrier); plain { // gRPC frames the body itself
		c.setHeader("Content-Length", strconv.Itoa(len(a.Body)))
	}
	return &httpbody.HttpBody{ContentType: cmp.Or(a.ContentType, contentTypeFHIR), Data: a.Body}
}

// observe records the position and age of a view for the response headers.
func (c *call) observe(position base.Position, age time.Duration) {
	c.observing.Lock()
	defer c.observing.Unlock()
	if c.position.IsZero() {
		c.position = position
	} else {
		c.position = c.position.Join(position)
	}
	if c.freshness.Level != base.Linearizable {
		c.age.observe(age)
	}
}
