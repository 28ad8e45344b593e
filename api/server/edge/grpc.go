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

// windowBytes is what a client may have on its way to a node, on a stream and on a connection. It is
// set so that gRPC does not look for the right one: it pings the client for
// each message that comes alone, which is a system call more for each of two sides.
const windowBytes = 1 << 20

// callWorkers is how many goroutines wait for calls, with stacks that are deep enough. Calls
// beyond that get a new one each, which grows its stack anew, a tenth of a read.
const callWorkers = 64

// connectionTimeout bounds a handshake, so that a silent connection is not kept.
const connectionTimeout = 10 * time.Second

const (
	// pingsApart is how soon after a ping the next one counts as a flood, for which the connection ends. Clients may
	// ping every ten seconds, and one that was held up on its way makes the next seem early.
	pingsApart = 5 * time.Second
	// A client that has been silent for pingAfter is pinged, and gone if it does not answer within pongWithin: what it
	// had open would else stay open for hours.
	pingAfter  = time.Minute
	pongWithin = 20 * time.Second
)

// GRPCServer returns a native gRPC server with the edge's limits and all that RegisterGRPC adds. Without credentials
// its connections are plain. The services need no interceptor: see served.Serve. Those that are here tell when a
// message has come.
func (e *Edge) GRPCServer(secure credentials.TransportCredentials, ready func() error) *unary.Server {
	receipts := newReceipts(e.limits, func(header metadata.MD) string {
		return e.known.good(metadataCarrier{in: header}, e.cluster.Now())
	})
	receipts.sending = e.sending
	s := unary.NewServer(
		unary.Config{
			Credentials: secure, Codec: answerCodec{encoding.GetCodecV2(protobuf.Name)}, Interceptor: receipts.unary,
			MessageBytes: e.limits.MessageBytes, HeaderBytes: e.limits.HeaderBytes, Streams: 1000, WindowBytes: windowBytes,
			// A direct call needs no receipt: its message came with its header.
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

// RegisterGRPC adds the services, server reflection and the standard health
// service to a gRPC server. ready is asked at each health
// check; nil means always.
func (e *Edge) RegisterGRPC(s reflection.GRPCServer, ready func() error) {
	s = uncompressed{s}
	for _, service := range e.services {
		if register := service.API.Proto.GRPC; register != nil {
			register(s)
		}
	}
	healthv1.RegisterHealthServer(s, &healthServer{ready: ready, services: sync.OnceValue(s.GetServiceInfo), watching: map[string]int{}})
	reflection.Register(s)
}

// healthServer answers with what the node says of itself at that moment.
type healthServer struct {
	healthv1.UnimplementedHealthServer
	ready    func() error
	services func() map[string]grpc.ServiceInfo

	mu       sync.Mutex
	watching map[string]int // by the address that a connection came from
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

// healthEvery is how often the node is asked for who watches.
const healthEvery = time.Second

// maxWatches bounds who watches over one connection. A client needs one, and a proxy one for each client of its;
// nobody has to say who they are.
const maxWatches = 100

// watch counts a watch in or, with -1, out, and reports false when there are too many over its connection.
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

// Watch implements the standard health service: clients that balance their calls go by it.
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
	for told := healthv1.HealthCheckResponse_UNKNOWN; ; {
		if now := h.status(r.GetService()); now != told {
			if err := stream.Send(&healthv1.HealthCheckResponse{Status: now}); err != nil {
				return err
			}
			told = now
		}
		select {
		case <-ticker.C:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}
