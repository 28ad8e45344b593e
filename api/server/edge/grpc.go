package edge

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	protobuf "google.golang.org/grpc/encoding/proto"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"vertebra/api/server/edge/unary"
)

// windowBytes is the flow control window of streams and connections. Fixing it disables gRPC's bandwidth estimation,
// whose pings cost both sides a system call for each isolated message.
const windowBytes = 1 << 20

// callWorkers is the number of reused goroutines. Further requests each grow a new stack, which costs a tenth of a
// read.
const callWorkers = 64

// connectionTimeout bounds a handshake, so that a silent connection is not kept.
const connectionTimeout = 10 * time.Second

const (
	// pingsApart is the minimum interval between a client's pings. Clients may ping every ten seconds; the margin
	// allows for a delayed ping.
	pingsApart = 5 * time.Second
	// A client that is silent for pingAfter is pinged, and disconnected unless it responds within pongWithin.
	pingAfter  = time.Minute
	pongWithin = 20 * time.Second
)

// GRPCServer returns a gRPC server with the edge's limits and the services of RegisterGRPC. If secure is nil,
// connections are unencrypted. Its interceptors only track the memory of messages.
func (e *Edge) GRPCServer(secure credentials.TransportCredentials, ready func() error) *unary.Server {
	receipts := newInboundTracker(e.limits, func(header metadata.MD) string {
		return e.credentials.validApplication(metadataCarrier{in: header}, e.cluster.Now())
	})
	receipts.sending = e.trackResponse
	s := unary.NewServer(
		unary.Config{
			Credentials: secure, Codec: trackingCodec{encoding.GetCodecV2(protobuf.Name)}, Interceptor: receipts.unary,
			MessageBytes: e.limits.MessageBytes, HeaderBytes: e.limits.HeaderBytes, Streams: 1000, WindowBytes: windowBytes,
			OnConn: noteGRPCConn,
			// A direct call needs no tracking, because its message arrived with its headers.
			Context: func(ctx context.Context, header metadata.MD) context.Context {
				return context.WithValue(ctx, sentKey{}, header)
			},
		},
		grpc.ConnectionTimeout(connectionTimeout),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingsApart, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pongWithin}),
		grpc.NumStreamWorkers(callWorkers),
		grpc.InTapHandle(receipts.begin),
		grpc.StreamInterceptor(receipts.stream),
	)
	e.RegisterGRPC(s, ready)
	return s
}

// RegisterGRPC registers the services, reflection and the standard health service. Each health check calls ready,
// unless it is nil.
func (e *Edge) RegisterGRPC(s reflection.GRPCServer, ready func() error) {
	s = shedding{uncompressed{s}, e}
	for _, service := range e.services {
		if register := service.API.Proto.GRPC; register != nil {
			register(s)
		}
	}
	healthv1.RegisterHealthServer(s, &healthServer{ready: ready, services: sync.OnceValue(s.GetServiceInfo), watching: map[string]int{}})
	reflection.Register(s)
}

// healthServer reports the node's current readiness.
type healthServer struct {
	healthv1.UnimplementedHealthServer
	ready    func() error
	services func() map[string]grpc.ServiceInfo

	mu       sync.Mutex
	watching map[string]int // by remote address
}

// status returns the status of a service. The empty name stands for the whole server.
func (h *healthServer) status(service string) healthv1.HealthCheckResponse_ServingStatus {
	if _, known := h.services()[service]; !known && service != "" {
		return healthv1.HealthCheckResponse_SERVICE_UNKNOWN
	}
	if h.ready != nil && h.ready() != nil {
		return healthv1.HealthCheckResponse_NOT_SERVING
	}
	return healthv1.HealthCheckResponse_SERVING
}

// Check implements the standard health service.
func (h *healthServer) Check(_ context.Context, r *healthv1.HealthCheckRequest) (*healthv1.HealthCheckResponse, error) {
	now := h.status(r.GetService())
	if now == healthv1.HealthCheckResponse_SERVICE_UNKNOWN {
		return nil, status.Error(codes.NotFound, "unknown service")
	}
	return &healthv1.HealthCheckResponse{Status: now}, nil
}

// List implements the standard health service. Every service has the status of the node.
func (h *healthServer) List(context.Context, *healthv1.HealthListRequest) (*healthv1.HealthListResponse, error) {
	node := &healthv1.HealthCheckResponse{Status: h.status("")}
	statuses := map[string]*healthv1.HealthCheckResponse{"": node}
	for name := range h.services() {
		statuses[name] = node
	}
	return &healthv1.HealthListResponse{Statuses: statuses}, nil
}

// healthEvery is the interval at which a watch polls readiness.
const healthEvery = time.Second

// maxWatches limits the watches on one connection, because they need no authentication. A proxy needs one for each of
// its clients.
const maxWatches = 100

// watch adds 1 or -1 to a connection's watches. It reports false if that would exceed the limit.
func (h *healthServer) watch(from string, one int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watching[from]+one > maxWatches {
		return false
	}
	if h.watching[from] += one; h.watching[from] == 0 {
		delete(h.watching, from)
	}
	return true
}

// Watch implements the standard health service, for client-side load balancing.
func (h *healthServer) Watch(r *healthv1.HealthCheckRequest, stream healthv1.Health_WatchServer) error {
	from := ""
	if client, ok := peer.FromContext(stream.Context()); ok {
		from = client.Addr.String()
	}
	if !h.watch(from, 1) {
		return status.Errorf(codes.ResourceExhausted, "at most %d may watch over one connection", maxWatches)
	}
	defer h.watch(from, -1)
	ticker := time.NewTicker(healthEvery)
	defer ticker.Stop()
	for sent := healthv1.HealthCheckResponse_UNKNOWN; ; {
		if now := h.status(r.GetService()); now != sent {
			if err := stream.Send(&healthv1.HealthCheckResponse{Status: now}); err != nil {
				return err
			}
			sent = now
		}
		select {
		case <-ticker.C:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}
