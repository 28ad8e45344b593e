package leaders

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// failoverOptions returns the interceptors that move a call to a working connection. They must be the last of their
// chains, so that the caller's own interceptors see the connection that the caller used.
func (c *Conns) failoverOptions() []grpc.DialOption {
	unary := func(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn,
		invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		return invoke(ctx, method, req, resp, c.working(conn), opts...)
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		return open(ctx, desc, c.working(conn), method, opts...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// working returns conn if it is ready, and otherwise the best fallback that is. If there is none, it returns conn.
func (c *Conns) working(conn *grpc.ClientConn) *grpc.ClientConn {
	if isReady(conn) {
		return conn
	}
	for _, fallback := range *c.fallbacks.Load() {
		if isReady(fallback) {
			return fallback
		}
	}
	return conn
}

// isReady reports whether conn can carry a call without waiting. It reopens an idle connection in the background.
func isReady(conn *grpc.ClientConn) bool {
	state := conn.GetState()
	if state == connectivity.Idle {
		conn.Connect()
	}
	return state == connectivity.Ready
}
