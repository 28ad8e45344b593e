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
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/api/server/quota"
	"vertebra/cluster"
	"vertebra/cluster/background"
)

// Edge takes a call from its arrival to its answer, whichever service it is for. It is safe for concurrent use and has no
// goroutines of its own.
type Edge struct {
	cluster Cluster
	access  access.Authenticator
	random  io.Reader
	limits  Limits
	failer  *failer
	metrics *metrics
	tracing tracing
	log     *slog.Logger
	// gate bounds the calls in progress, and rates how many there are; known says whose share
	// of the gate a call is for.
	gate  *gate
	rates *rates
	known *known
	// scheduler paces background work. loadGroups holds a token for each paced group of loaded records in progress.
	scheduler  *background.Scheduler
	loadGroups chan struct{}
	// answers bounds what clients have not taken.
	answers *answers
	// public and links are Config.Public and Config.Links.
	public bool
	links  func() string
	// services are those that are served.
	services Services
	// rules are the tables of who may do what.
	rules map[string]access.Table
	// pages are what else answers at the port of the services.
	pages map[string]Page
	// audit is Config.Audit; entries are the slices in which batches collect theirs.
	audit   AccessLog
	entries sync.Pool
}

// Page is what answers at one path that is no service's, such as that of tokens.
type Page struct {
	Serve func(ctx context.Context, w http.ResponseWriter, r *http.Request, x *Exchange)
	// Pinged: it has a health path below it.
	Pinged bool
}

// Config is what a core is made of.
type Config struct {
	Cluster Cluster
	// Access identifies callers.
	Access access.Authenticator
	// Random makes ids. It is read by many goroutines at once.
	Random io.Reader
	Limits Limits
	// Audit is where every access is written down before it is answered; nil for nowhere,
	// which is for tests.
	Audit AccessLog
	// Quotas counts what applications do, with the other nodes; nil where nobody is limited.
	Quotas *quota.Ledger
	// Links returns what links to this cluster begin with, such as https://spine.example; nil for the public services' name.
	Links func() string
	// Public: an operator has said what that is. Otherwise it is this node's own address.
	Public bool
	// Log gets one line for each fault; nil for none.
	Log *slog.Logger
	// CoreWait is how long goroutines have waited for a core since it was last called, but
	// for the longest waits; nil for the runtime's own count. It is called by one
	// goroutine at a time.
	CoreWait func() time.Duration
	// Tracer makes the spans of calls; nil for none.
	Tracer trace.Tracer
}

// New returns a core that serves nothing yet.
func New(c Config) *Edge {
	e := &Edge{
		cluster: c.Cluster, access: c.Access, random: c.Random, limits: c.Limits.WithDefaults(),
		log: c.Log, metrics: newMetrics(), tracing: tracing{c.Tracer}, links: c.Links, public: c.Public,
	}
	if e.links == nil {
		e.links = func() string { return "https://api.service.nhs.uk" }
	}
	if c.Audit != nil {
		e.audit, e.cluster = c.Audit, watchedCluster{c.Cluster}
	}
	if e.log == nil {
		e.log = slog.New(slog.DiscardHandler)
	}
	if c.CoreWait == nil {
		c.CoreWait = newCoreWait().since
	}
	e.gate = newGate(e.limits, c.CoreWait, e.metrics.adjusted)
	e.scheduler = backend.SchedulerOf(c.Cluster)
	e.loadGroups = make(chan struct{}, max(2, e.scheduler.Cores()))
	e.gate.writes.cores = e.scheduler.Cores()
	e.gate.writes.roundTrip = func() time.Duration { return backend.RemoteRoundTrip(c.Cluster) }
	e.known, e.answers = newKnown(), newAnswers(e.limits, e.metrics.answerBytes)
	e.rates = &rates{edge: e, ledger: c.Quotas, owns: map[string]*dated[ownRate]{}}
	e.rates.limits.Store(&dated[quota.Limits]{})
	e.gate.weightOf = e.rates.weight
	return e
}

// Offer is what an edge serves.
type Offer struct {
	Services Services
	// Rules are the tables of who may do what beside services, by name.
	Rules map[string]access.Table
	// Pages are what else answers at the port of the services, by their paths.
	Pages map[string]Page
	// Named returns what people call an application, "" for one without a name.
	Named func(ctx context.Context, application string) (string, error)
}

// Serves is told once, before the first call, what is served. Metrics are registered, where there is a registry.
func (e *Edge) Serves(o Offer, metrics prometheus.Registerer) error {
	e.services, e.failer, e.pages = o.Services, &failer{o.Services.Errors(), e.random}, o.Pages
	maps.Copy(e.rules, o.Rules)
	e.rates.named, e.rates.declared = o.Named, map[string]int{}
	for _, s := range o.Services {
		if s.API.RateLimit > 0 {
			e.rates.declared[s.Name] = s.API.RateLimit
		}
	}
	if metrics == nil {
		return nil
	}
	m := e.metrics
	all := []prometheus.Collector{m.requests, m.seconds, m.inFlight, m.limit, m.coreWait, m.shed, m.limited, m.answerBytes}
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

// Watched is the cluster as calls see it: whose records they look at is noted for the access log.
func (e *Edge) Watched() Cluster { return e.cluster }

// operation names one operation of a service, for metrics and logs. Its methods
// are one expression each: serve, an interaction, a rule.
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

// class is the class of a call of the operation.
func (o operation) class(f cluster.Freshness) class {
	switch {
	case o.effect == writes:
		return classWrite
	case f.Level == cluster.Linearizable:
		return classRead
	}
	return classBounded
}

// call is one call of an operation, on its way to the rules.
type call struct {
	*Exchange
	edge      *Edge
	operation operation
	caller    access.Caller
	// behalf is the organisation that an application asks for which serves many; "" where that does
	// not tell requests apart.
	behalf    string
	freshness cluster.Freshness
	// position is sent with the answer: the newest of what was read or written.
	position cluster.Position
	// age is of the answer's Age: of the oldest of what was read.
	age age
	// If set, redaction is applied to the response. It is nil for unrestricted patients.
	redaction *redaction
	// shared is the view of a batch's line of reads; nil for a call of its own.
	shared *sharedView
}

// whoCalls identifies the caller of the context's exchange. It rejects a certificate-bound token on a connection with
// another certificate, and a SMART token outside its service.
func whoCalls(ctx context.Context, who access.Authenticator, header access.Headers) (access.Caller, error) {
	caller, err := who.Identify(ctx, header)
	if err == nil && (caller.Certificate != "" && caller.Certificate != exchangeOf(ctx).certificate() ||
		caller.SMART != nil && !caller.SMART.CoversPath(exchangeOf(ctx).path)) {
		return access.Caller{}, access.InvalidToken()
	}
	return caller, err
}

// begin begins a piece of work: it counts it and gives it a deadline. What it returns ends it, with what recover returned and
// the failure so far: it turns a panic into a failure, and returns the one that is answered.
func (e *Edge) begin(ctx context.Context, x *Exchange, op operation) (context.Context, func(panicking any, failure *Failure) *Failure) {
	if op.effect == writes && !x.batched {
		x.sentWith().writes = true
	}
	done := e.metrics.begin(op)
	ctx, span := e.tracing.start(ctx, op)
	if e.audit != nil {
		if at, _ := ctx.Value(exchangeKey{}).(*Exchange); at != x && !x.batched {
			ctx = withExchange(ctx, x) // in which what is looked at is noted for the call
		}
	}
	ctx, cancel := context.WithTimeout(ctx, syncWait(x.header(headerSyncWait), e.limits.Wait))
	return ctx, func(panicking any, failure *Failure) *Failure {
		cancel()
		if panicking != nil {
			failure = e.fail(ctx, x, op, service.NewPanicError(panicking))
		}
		if err := e.accounted(x, op, failure); err != nil {
			failure = e.fail(ctx, x, op, err)
		}
		x.failed = failure
		done(x)
		e.tracing.end(span, x)
		return failure
	}
}

// guard runs a piece of work and turns whatever goes wrong with it, a panic included, into the failure that is answered.
func (e *Edge) guard(ctx context.Context, x *Exchange, op operation, work func(context.Context) error) (failure *Failure) {
	ctx, end := e.begin(ctx, x, op)
	defer func() { failure = end(recover(), failure) }()
	err := e.accountable()
	if err == nil {
		err = work(ctx)
	}
	if err != nil {
		return e.fail(ctx, x, op, err)
	}
	return nil
}

// answerIssue answers issues that are answers, such as TOO_MANY_MATCHES, which
// HTTP gives with 200; every other error stays one.
func (e *Edge) answerIssue(c *call, err error) (*httpbody.HttpBody, error) {
	failure := e.failer.fail(err)
	if failure.Status >= http.StatusBadRequest {
		return nil, failure
	}
	return c.reply(fhir.Answer{Status: failure.Status, Body: fhir.OutcomeJSON(failure.Issue)}), nil
}

// fail turns an error into the failure that is answered, as the exchange's service says it.
func (e *Edge) fail(ctx context.Context, x *Exchange, op operation, err error) *Failure {
	failure := e.logged(ctx, op, err)
	if after := failure.RetryAfter; after > 0 {
		if failure.Status == http.StatusServiceUnavailable {
			after = max(after, unavailableRetry)
		}
		x.answer("Retry-After", ageSeconds(after))
	}
	if failure.Status == http.StatusUnauthorized {
		// A 401 says how to identify oneself (RFC 9110, section 15.5.2), and whether it was the token that was refused (RFC 6750, section 3).
		challenge := "Bearer"
		if refusal, ok := errors.AsType[*access.Refusal](err); ok && *refusal == *access.InvalidToken() {
			challenge = `Bearer error="invalid_token"`
		}
		x.answer("WWW-Authenticate", challenge)
	}
	x.answer(headerCacheControl, "private, no-store")
	e.inWords(failure, x)
	return failure
}

// logged turns an error into a failure, and logs what is a fault of ours.
func (e *Edge) logged(ctx context.Context, op operation, err error) *Failure {
	failure := e.failer.fail(err)
	if failure.Fault {
		e.log.LogAttrs(ctx, slog.LevelError, "request failed", slog.String("code", failure.Name),
			slog.String("message_id", failure.MessageID), slog.String("service", op.service),
			slog.String("operation", op.name), slog.String("error", describe(failure.Cause)))
	}
	return failure
}

// describe is what may be logged of a fault: the types in its chain and our own
// texts, never the text of a foreign error, which may quote what it choked on.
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

// reply sets the headers of an answer and makes its body.
func (c *call) reply(a fhir.Answer) *httpbody.HttpBody {
	c.status = a.Status
	if a.Version != 0 {
		c.answer("Etag", fhir.ETag(a.Version))
	}
	c.answer(headerCacheControl, "private, no-store")
	if !c.position.IsZero() {
		c.answer(headerPosition, c.position.String())
	}
	if age, known := c.age.now(); known {
		c.answer("Age", ageSeconds(age))
	}
	for name, value := range a.Header {
		c.answer(name, value)
	}
	if _, plain := c.carrier.(httpCarrier); plain { // gRPC frames the body: its length is another
		c.answer("Content-Length", strconv.Itoa(len(a.Body)))
	}
	return &httpbody.HttpBody{ContentType: cmp.Or(a.ContentType, contentTypeFHIR), Data: a.Body}
}

// saw notes what a view showed, for the answer's headers.
func (c *call) saw(position cluster.Position, age time.Duration) {
	if c.position.IsZero() {
		c.position = position
	} else {
		c.position = c.position.Join(position)
	}
	if c.freshness.Level != cluster.Linearizable {
		c.age.saw(age)
	}
}
