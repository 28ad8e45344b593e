package edge

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"
	"google.golang.org/protobuf/proto"

	"vertebra/api/framework/service"
)

// rejection holds what is needed to shed the writes of one route from their headers alone. It is immutable.
//
// Serve sheds the route's first write, and leaves a rejection in its writeRoute. The queue is then
// asked about later requests before they are routed or decoded. If there is no room, those get the response, metrics and
// audit entry that Serve would have given them. Otherwise they continue to Serve, which takes the permit: a slow upload
// must not hold one.
type rejection struct {
	operation operation
	// correlate is set if the response needs a correlation ID.
	correlate bool
	// needsBody is set if the service may choose the format of an HTTP response from the request body.
	needsBody bool
	// failure is the rendered response, or nil if that may differ between requests.
	failure *Failure
}

// rememberRejection records that Serve has shed a write with the given failure.
func (s *serviceHost) rememberRejection(c *call, o service.Operation, failure *Failure) {
	route := s.edge.writeRoutes.find(c.Exchange)
	if route == nil || route.operation != o.Name || route.known() != nil {
		return
	}
	r := &rejection{
		operation: c.operation, correlate: !s.API.NoCorrelationID && !o.NoCorrelationID, needsBody: s.API.Encode != nil,
	}
	if failure.Body == nil && !errors.As(failure.Cause, new(bodyError)) {
		rendered := *failure
		rendered.Body, rendered.grpcStatus = failure.outcome(), failure.GRPCStatus()
		r.failure = &rendered
	}
	route.rejection.Store(r)
}

// shedsWrite reports whether the queue rejects a write now, and counts it if so.
func (e *Edge) shedsWrite(x *Exchange) bool {
	if e.auditReady() != nil || !e.writes.single.Full(e.credentials.application(x)) {
		return false
	}
	e.scheduler.NoteRequest()
	e.metrics.shed.WithLabelValues(classWrite.String()).Inc()
	return true
}

// rejectionCounter is implemented by an AuditLog that stores only some of the unauthenticated rejections.
type rejectionCounter interface {
	// CountRejection counts a rejection and returns true if Append would only count it.
	CountRejection() bool
}

// rejectWrite completes a request for which shedsWrite was true. If set, decode is called before an audit entry is
// built.
func (e *Edge) rejectWrite(ctx context.Context, x *Exchange, r *rejection, decode func()) *Failure {
	x.echoIDs()
	if r.correlate {
		e.correlate(x)
	}
	measured := e.metrics.begin(r.operation)
	ctx, span := e.tracing.start(ctx, r.operation)
	if x.failed = r.failure; x.failed != nil {
		x.failed.setHeaders(x)
	} else {
		x.failed = e.fail(ctx, x, r.operation, ErrTooManyCalls)
	}
	if counter, counts := e.audit.(rejectionCounter); e.audit != nil && (!counts || !counter.CountRejection()) {
		if decode != nil {
			decode()
		}
		if err := e.writeAudit(x, r.operation, x.failed); err != nil {
			x.failed = e.fail(ctx, x, r.operation, err)
		}
	}
	measured.end(x)
	e.tracing.end(span, x)
	return x.failed
}

// shed rejects an HTTP write if there is no room for it, and reports whether it did.
func (g *gateway) shed(
	ctx context.Context, w http.ResponseWriter, r *http.Request, x *Exchange, write *rejection,
) bool {
	if write == nil || write.needsBody || !g.edge.shedsWrite(x) {
		return false
	}
	// net/http would close the connection rather than skip a large body, and a new one costs more than this does.
	if hasBody(r) {
		if _, err := io.Copy(io.Discard, g.limitBody(w, r, r.Body)); err != nil {
			g.reject(ctx, w, x, bodyReadError(err))
			return true
		}
	}
	g.edge.rejectWrite(ctx, x, write, nil).write(w)
	return true
}

// shedding registers services whose unary methods shed writes before they decode the message.
type shedding struct {
	reflection.GRPCServer
	edge *Edge
}

// RegisterService implements grpc.ServiceRegistrar.
func (s shedding) RegisterService(desc *grpc.ServiceDesc, server any) {
	wrapped := *desc
	wrapped.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		if route := s.edge.writeRoutes.grpc["/"+desc.ServiceName+"/"+m.MethodName]; route != nil {
			wrapped.Methods[i].Handler = s.handler(route, m.Handler)
		}
	}
	s.GRPCServer.RegisterService(&wrapped, server)
}

func (s shedding) handler(route *writeRoute, next grpc.MethodHandler) grpc.MethodHandler {
	return func(
		server any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor,
	) (any, error) {
		write := route.known()
		if write == nil {
			return next(server, ctx, decode, intercept)
		}
		x := exchangeOf(ctx)
		if !s.edge.shedsWrite(x) {
			return next(server, withExchange(ctx, x), decode, intercept)
		}
		// The audit entry names the patients in the message. This interceptor takes it without calling the method.
		return nil, s.edge.rejectWrite(ctx, x, write, func() {
			take := func(_ context.Context, req any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
				return req, nil
			}
			req, _ := next(server, ctx, decode, take) // a malformed message names no patient
			x.message, _ = req.(proto.Message)
		})
	}
}
