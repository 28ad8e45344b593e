package edge

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/service"
	"vertebra/api/server/audit"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// serviceHost implements service.Server and service.Cluster for one service.
type serviceHost struct {
	service.Module
	edge *Edge
}

// Serve implements service.Server.
func (s *serviceHost) Serve(ctx context.Context, o service.Operation, handle func(context.Context, service.Call) (fhir.Response, error)) (body *httpbody.HttpBody, failed error) {
	e, op := s.edge, operation{s.Name, o.Name, reads}
	if o.Writes {
		op.effect = writes
	}
	c := &call{Exchange: exchangeOf(ctx), edge: e, operation: op}
	c.echoIDs()
	c.sent = o.Body
	if !s.API.NoCorrelationID && !o.NoCorrelationID {
		e.correlate(c.Exchange)
	}
	var failure *Failure
	ctx, end := e.begin(ctx, c.Exchange, op)
	defer func() {
		if failure = end(recover(), failure); failure != nil {
			body, failed = nil, failure
		}
		e.finishBuilding(c.Exchange, len(body.GetData()))
	}()
	refuse := func(err error) (*httpbody.HttpBody, error) {
		failure = e.fail(ctx, c.Exchange, op, err)
		return nil, failure
	}
	if err := e.auditReady(); err != nil {
		return refuse(err)
	}
	// Freshness determines the admission class, so parse it now. Clients expect its errors only after authentication.
	freshness, unreadable := freshnessOf(c.Exchange)
	if o.Dated && freshness.Level == base.Positioned {
		freshness.Level = base.Linearizable
	}
	c.freshness = freshness
	in, err := e.enter(ctx, op.class(freshness), c.Exchange)
	if err != nil {
		failure = e.fail(ctx, c.Exchange, op, err)
		if o.Writes && errors.Is(err, ErrTooManyCalls) {
			s.rememberRejection(c, o, failure)
		}
		return nil, failure
	}
	defer in.leave()
	ctx = c.pauses.Open(in.place.Context(ctx), o.Writes)
	if err := s.admit(ctx, c, o); err != nil {
		return refuse(err)
	}
	e.credentials.remember(c.Exchange, &c.caller)
	if err := in.identified(ctx, c.Exchange, op, c.caller.Application); err != nil {
		return refuse(err)
	}
	if unreadable != nil {
		return refuse(unreadable)
	}
	resp, err := handle(ctx, c)
	again, rejection := s.admitAfterPause(ctx, c, o)
	if rejection != nil {
		return refuse(rejection)
	}
	if again {
		resp, err = handle(ctx, c)
	}
	if err != nil && o.Body != nil {
		resp, err = s.reconsider(ctx, c, o, handle, err)
	}
	if err == nil {
		resp, err = c.redactResponse(ctx, resp)
	}
	if err != nil {
		if body, err = e.issueResponse(c, s.translateError(err)); err != nil {
			return refuse(err)
		}
		return body, nil
	}
	if s.API.Encode != nil && len(resp.Body) > 0 {
		if encoded, contentType := s.API.Encode(c.requestInfo(), resp.Body); contentType != "" {
			resp.Body = encoded
			resp.ContentType = contentType
		}
	}
	return c.reply(resp), nil
}

// admit authenticates and authorises the caller, with the operation's checks or the default ones.
func (s *serviceHost) admit(ctx context.Context, c *call, o service.Operation) error {
	identify := func() (known access.Caller, err error) {
		ctx := forAuthentication(ctx, c.operation.class(c.freshness))
		if s.Access.TokenOptional {
			known, err = authenticate(ctx, s.edge.access, c.lookup)
		} else {
			known, err = s.edge.knownCaller(ctx, c.lookup)
		}
		if err == nil {
			c.caller = known // audited even if admission fails later
			c.setCaller(&c.caller)
		}
		return known, err
	}
	var admitted access.Caller
	var err error
	if o.Admit != nil {
		admitted, err = o.Admit(c.lookup, identify)
	} else {
		admitted, err = s.defaultAdmission(o, c.lookup, identify)
	}
	// c.caller is still as it was authenticated, whatever the service has made of it.
	if err := cmp.Or(s.edge.admitProxy(ctx, c.operation, &c.caller), err); err != nil {
		return err
	}
	c.caller = admitted
	c.setCaller(&c.caller)
	return s.edge.allows(c.operation, c.caller)
}

// defaultAdmission runs the default checks, in the order that clients expect: request IDs, token, permission, role and content
// type.
func (s *serviceHost) defaultAdmission(o service.Operation, header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
	for _, name := range [...]string{"X-Request-ID", "X-Correlation-ID"} {
		if id := header.Get(name); id != "" && !fhir.IsUUID(id) {
			return access.Caller{}, s.Errors.Codes.InvalidValue(id, name)
		}
	}
	caller, err := identify()
	if err != nil {
		return access.Caller{}, unauthorised(s.Errors.Codes, err)
	}
	role := header.Get(headerSessionURID)
	if caller.Roleless {
		return access.Caller{}, s.Errors.Codes.InvalidValue(role, "NHSD-Session-URID")
	}
	if s.Access.Allow != nil {
		if err := s.Access.Allow(o.Name, caller); err != nil {
			return access.Caller{}, err
		}
	}
	if caller.Mode == access.HealthcareWorker && strings.Trim(role, "0123456789") != "" {
		return access.Caller{}, s.Errors.Codes.InvalidValue(role, "NHSD-Session-URID")
	}
	if o.Body != nil {
		contentType := cmp.Or(o.Body.GetContentType(), header.Get(headerContentType)) // a gRPC body carries its own type
		if untyped := contentType == "" && s.API.ContentTypeOptional; !untyped && !slices.Contains(s.API.ContentTypes, fhir.MediaType(contentType)) {
			return access.Caller{}, s.Errors.Codes.UnsupportedType(s.API.ContentTypes[0])
		}
	}
	return caller, nil
}

// translateError translates an operation's error to the service's codes.
func (s *serviceHost) translateError(err error) error {
	var own *fhir.Issue
	if errors.As(err, &own) || s.Errors.Translate == nil && s.Errors.Codes == (fhir.ErrorCodes{}) {
		return err
	}
	failure := s.edge.failer.fail(err)
	failure.translate(&s.Module)
	return failure
}

// translate translates the failure to a service's codes.
func (f *Failure) translate(s *service.Module) {
	var translated error
	unknown := errors.Is(f.Cause, base.ErrOutcomeUnknown) || errors.Is(f.Cause, context.DeadlineExceeded) ||
		errors.Is(f.Cause, ordering.ErrUnfinished)
	switch {
	case errors.As(f.Cause, new(bodyError)):
		return
	case s.Errors.Translate != nil:
		translated = s.Errors.Translate(f.Issue, unknown)
	default:
		translated = s.Errors.Codes.Translate(f.Issue, unknown)
	}
	errors.As(translated, &f.Issue)
	f.Status = f.Issue.Status
	if errors.As(translated, new(bodyError)) {
		f.Cause = translated
	}
}

// bodyError is an error that supplies its own response body.
type bodyError interface {
	error
	JSON() []byte
}

// unrouted returns the error for a request that matches no operation: an unknown path, an unauthenticated caller or a
// wrong method, in that order.
func (s *serviceHost) unrouted(ctx context.Context, x *Exchange, rest string, methods []string) error {
	if !s.API.NoCorrelationID {
		s.edge.correlate(x)
	}
	ctx, cancel := context.WithTimeout(ctx, s.edge.limits.Wait)
	defer cancel()
	if s.Errors.Unrouted != nil {
		err := s.Errors.Unrouted(x.method, rest, methods, func() (access.Caller, error) { return s.edge.knownCaller(ctx, x.lookup) })
		var refusal *fhir.Issue
		if errors.As(err, &refusal) && refusal.Status == http.StatusMethodNotAllowed {
			x.setHeader("Allow", strings.Join(methods, ", "))
		}
		if err != nil {
			return err
		}
	}
	if len(methods) == 0 {
		return s.Errors.Codes.NotFound("The requested resource is not available")
	}
	if _, err := s.edge.spineCaller(ctx, s.Errors.Codes, x.lookup); err != nil {
		return s.translateError(err)
	}
	if slices.Contains(methods, x.method) {
		return s.Errors.Codes.NotFound("The requested resource is not available")
	}
	x.setHeader("Allow", strings.Join(methods, ", "))
	return s.Errors.Codes.MethodNotAllowed()
}

// SameShard implements service.Cluster.
func (s *serviceHost) SameShard(a, b record.Subject) bool {
	return s.edge.cluster.SameShard(a, b)
}

// Correlate implements service.Server.
func (s *serviceHost) Correlate(ctx context.Context) { s.edge.correlate(exchangeOf(ctx)) }

// Strict implements service.Server.
func (s *serviceHost) Strict() bool {
	_, strict := s.edge.access.(access.Strict)
	return strict
}

// IsRetryable implements service.Cluster.
func (s *serviceHost) IsRetryable(err error) bool { return service.Is[*base.RetryError](err) }

// IsOutcomeUnknown implements service.Cluster.
func (s *serviceHost) IsOutcomeUnknown(err error) bool {
	return errors.Is(err, base.ErrOutcomeUnknown)
}

// supports reports whether every node supports a cluster version. Without a cluster, as in a restore, no node is older.
func (e *Edge) supports(version int) bool {
	return e.cluster == nil || e.cluster.Supports(version)
}

// Snapshots implements service.Cluster. It returns nil for a test cluster without snapshots.
func (s *serviceHost) Snapshots() service.Snapshots {
	return s.edge.cluster.Snapshots()
}

// AuditRead implements service.Server.
func (s *serviceHost) AuditRead(operation string, caller access.Caller, people []record.Subject) error {
	return s.account(s.entryFor(operation, reads, caller, people))
}

// AuditWrite implements service.Server.
func (s *serviceHost) AuditWrite(ctx context.Context, operation string, caller access.Caller,
	people []record.Subject) (context.Context, error) {
	entry := s.entryFor(operation, writes, caller, people)
	if len(entry.Subjects) == 0 { // there is no entry to recover
		return ctx, nil
	}
	ctx = s.edge.withEntry(ctx, &entry)
	return ctx, s.account(entry)
}

// AuditErasure implements service.Server.
func (s *serviceHost) AuditErasure(patient record.Subject, records int) error {
	if s.edge.audit == nil {
		return nil
	}
	return s.edge.audit.Append(audit.Entry{
		Time: s.edge.cluster.Now().UnixMicro(), Service: s.Name, Operation: "Erase", Changes: true, Status: http.StatusOK,
		Application: "vertebra", Subjects: []record.Subject{patient}, Reason: "records erased: " + strconv.Itoa(records),
	})
}

func (s *serviceHost) account(entry audit.Entry) error {
	if s.edge.audit == nil || len(entry.Subjects) == 0 {
		return nil
	}
	return s.edge.audit.Append(entry)
}

// entryFor returns the entry for an access outside a request.
func (s *serviceHost) entryFor(operation string, does effect, caller access.Caller, people []record.Subject) audit.Entry {
	return audit.Entry{
		Time: s.edge.cluster.Now().UnixMicro(), Service: s.Name, Operation: operation, Changes: does == writes, Status: http.StatusOK,
		Mode: string(caller.Mode), Application: caller.Application, Organisation: caller.Organisation,
		Subjects: slices.Compact(slices.Sorted(slices.Values(people))),
	}
}

// BaseURL implements service.Server.
func (s *serviceHost) BaseURL() string { return s.edge.links() }

// Backfilled implements service.Cluster.
func (s *serviceHost) Backfilled(ctx context.Context, name string) (bool, error) {
	return s.edge.cluster.Backfilled(ctx, name)
}

// correlate returns the request's correlation ID. If there is none, it generates one for the response.
func (e *Edge) correlate(x *Exchange) string {
	if id := x.header(headerCorrelationID); id != "" {
		return id
	}
	id, err := service.NewUUID(e.random)
	if err != nil { // respond even without an ID
		return ""
	}
	id = strings.ToUpper(id)
	x.setHeader(headerCorrelationID, id)
	return id
}

// knownCaller authenticates the caller, and requires a token even if the authenticator would accept a caller without
// one.
func (e *Edge) knownCaller(ctx context.Context, header access.Headers) (access.Caller, error) {
	who := e.access
	if lenient, ok := who.(interface{ IssuedOnly() access.Authenticator }); ok {
		who = lenient.IssuedOnly()
	}
	caller, err := authenticate(ctx, who, header)
	if err == nil {
		exchangeOf(ctx).setCaller(&caller)
	}
	return caller, err
}

// unauthorised converts an authentication error to a 401 issue.
func unauthorised(w fhir.ErrorCodes, err error) error {
	var refusal *access.AuthError
	if errors.As(err, &refusal) {
		return w.Unauthorised(refusal.Reason)
	}
	return err
}

// methodsAt returns the HTTP methods that the .proto files define for a path. Exact matches take precedence over
// patterns.
func methodsAt(path string) []string {
	patterns := map[string][]string{}
	protoregistry.GlobalFiles.RangeFilesByPackage("vertebra.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			all := file.Services().Get(i).Methods()
			for j := range all.Len() {
				rule, _ := proto.GetExtension(all.Get(j).Options(), annotations.E_Http).(*annotations.HttpRule)
				for method, pattern := range map[string]string{"GET": rule.GetGet(), "POST": rule.GetPost(), "PUT": rule.GetPut(), "DELETE": rule.GetDelete(), "PATCH": rule.GetPatch()} {
					patterns[method] = append(patterns[method], pattern)
				}
			}
		}
		return true
	})
	for _, fit := range [...]func(pattern string) bool{
		func(pattern string) bool { return pattern == path },
		func(pattern string) bool { // {name} matches any segment
			return slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(path, "/"), func(want, have string) bool { return want == have || strings.HasPrefix(want, "{") })
		},
	} {
		var methods []string
		for _, method := range [...]string{"GET", "POST", "PUT", "DELETE", "PATCH"} {
			if slices.ContainsFunc(patterns[method], fit) {
				methods = append(methods, method)
			}
		}
		if len(methods) > 0 {
			return methods
		}
	}
	return nil
}

// allows enforces the access policy. It runs after the service's own checks, as a backstop, and rejects operations that
// the policy does not list.
func (e *Edge) allows(op operation, caller access.Caller) error {
	line := e.rules[op.service].Rule(op.name)
	if line.NoTokenReason != "" {
		return nil
	}
	leftToService := line.CheckedByService && caller.Mode.Known()
	permitted := leftToService || line.Allows(caller)
	// A gateway or the sandbox is itself responsible for checking that a token covers the service.
	_, strict := e.access.(access.Strict)
	covered := !strict || line.CoversAPI(caller)
	if permitted && covered {
		return nil
	}
	return ErrNoAccess
}

// spineCaller authenticates the caller, and reports failure as a 401 issue.
func (e *Edge) spineCaller(ctx context.Context, w fhir.ErrorCodes, header access.Headers) (access.Caller, error) {
	caller, err := e.knownCaller(ctx, header)
	return caller, unauthorised(w, err)
}
