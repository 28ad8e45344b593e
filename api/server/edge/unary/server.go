package unary

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// Config holds the settings shared by direct calls and gRPC's server.
type Config struct {
	// Credentials secure connections; nil leaves them plain.
	Credentials credentials.TransportCredentials
	Codec       encoding.CodecV2
	// If set, Interceptor wraps every unary call.
	Interceptor grpc.UnaryServerInterceptor
	// MessageBytes bounds a request, HeaderBytes its metadata, and Streams the open calls of a connection.
	MessageBytes, HeaderBytes, Streams int
	// WindowBytes is the receive window of each stream and connection. It must be at least 64 KiB.
	WindowBytes int
	// If set, Context derives the context of a direct call, as a tap handle does for gRPC. It must not block.
	Context func(ctx context.Context, header metadata.MD) context.Context
	// If set, OnConn is called after each handshake, with a function that reports whether the connection is in use.
	OnConn func(remote net.Addr, hasCalls func() bool)
}

// Server is a grpc.Server with a fast path for small unary calls. It is safe for concurrent use, but services must be
// registered before Serve.
type Server struct {
	*grpc.Server
	config  Config
	methods map[string]method // by full name
	workers workers
	buffers sync.Pool // of *[]byte, for frames that wait for a socket

	mu      sync.Mutex
	conns   map[*conn]struct{} // until they are closed and their calls have returned
	gone    sync.Cond          // signals a removal from conns
	stopped bool
}

// method is a unary method with its receiver.
type method struct {
	handler grpc.MethodHandler
	service any
}

// NewServer returns a server with no services. Use options only for settings that Config lacks. Tap handles, stats
// handlers, chained interceptors and send size limits do not apply to direct calls.
func NewServer(c Config, options ...grpc.ServerOption) *Server {
	s := &Server{config: c, methods: map[string]method{}, conns: map[*conn]struct{}{}}
	s.gone.L = &s.mu
	secure := c.Credentials
	if secure == nil {
		secure = insecure.NewCredentials()
	}
	s.Server = grpc.NewServer(append(c.options(), append(options, grpc.Creds(handshake{secure, s}))...)...)
	return s
}

func (c Config) options() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(c.Codec),
		grpc.UnaryInterceptor(c.Interceptor),
		grpc.MaxRecvMsgSize(c.MessageBytes),
		grpc.MaxHeaderListSize(uint32(c.HeaderBytes)),
		grpc.MaxConcurrentStreams(uint32(c.Streams)),
		grpc.StaticStreamWindowSize(int32(c.WindowBytes)),
		grpc.StaticConnWindowSize(int32(c.WindowBytes)),
	}
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, service any) {
	s.Server.RegisterService(desc, service)
	for _, m := range desc.Methods {
		s.methods["/"+desc.ServiceName+"/"+m.MethodName] = method{m.Handler, service}
	}
}

// GracefulStop stops accepting calls, and waits for the running ones to finish.
func (s *Server) GracefulStop() {
	s.Server.GracefulStop()
	s.mu.Lock()
	for len(s.conns) > 0 {
		s.gone.Wait()
	}
	s.mu.Unlock()
	s.workers.close()
}

// Stop closes all connections and cancels their calls.
func (s *Server) Stop() {
	s.mu.Lock()
	s.stopped = true
	conns := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		c.fail(net.ErrClosed)
		c.mu.Unlock()
	}
	s.Server.Stop()
	s.workers.close()
}

func (s *Server) forget(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	s.gone.Broadcast()
}

// handshake puts a conn between gRPC's server and each connection, above TLS.
type handshake struct {
	credentials.TransportCredentials
	server *Server
}

// ServerHandshake implements credentials.TransportCredentials.
func (h handshake) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := h.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	s := h.server
	client := &peer.Peer{Addr: secured.RemoteAddr(), LocalAddr: secured.LocalAddr(), AuthInfo: info}
	c := newConn(peer.NewContext(context.Background(), client), s, secured)
	if s.config.OnConn != nil {
		s.config.OnConn(client.Addr, c.hasCalls)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return nil, nil, net.ErrClosed // gRPC closes the connection
	}
	s.conns[c] = struct{}{}
	return c, info, nil
}

// Clone implements credentials.TransportCredentials.
func (h handshake) Clone() credentials.TransportCredentials {
	return handshake{h.TransportCredentials.Clone(), h.server}
}
