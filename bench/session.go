package bench

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/consensus/dial"
	"vertebra/consensus/pacing"
)

// requestTimeout is slightly longer than the server's default request timeout.
const requestTimeout = 12 * time.Second

// maxResponseBytes is enough for fifty patients or one stream batch.
const maxResponseBytes = 8 << 20

// session is a client's connection. It returns one response per requested patient, and is not safe for concurrent use.
type session interface {
	read(ctx context.Context, q readRequest) ([]patientResponse, error)
	// takeRetries returns the number of retries since the last call.
	takeRetries() int64
	close()
}

var errClosed = errors.New("bench: the stream has ended")

// retryCount counts the retries of a session.
type retryCount struct{ retries int64 }

func (c *retryCount) takeRetries() (n int64) {
	n, c.retries = c.retries, 0
	return n
}

// newSession returns a session, which connects on first use.
func newSession(t Target, p Protocol) (session, error) {
	if p == HTTP {
		return newHTTPSession(t), nil
	}
	c, err := dialGRPC(t)
	if err != nil {
		return nil, err
	}
	switch p {
	case GRPC:
		return &fhirSession{c, vertebrav1.NewDemographicsClient(c.conn)}, nil
	case Unary:
		return &unarySession{c, vertebrav1.NewLocatorClient(c.conn)}, nil
	}
	return &streamSession{grpcConn: c, client: vertebrav1.NewLocatorClient(c.conn)}, nil
}

// grpcConn is a gRPC connection that adds credentials to unary calls and retries them.
type grpcConn struct {
	conn   *grpc.ClientConn
	target Target
	retryCount
}

func dialGRPC(t Target, opts ...grpc.DialOption) (c *grpcConn, err error) {
	transport := insecure.NewCredentials()
	if t.TLS != nil {
		transport = credentials.NewTLS(t.TLS)
	}
	c = &grpcConn{target: t}
	opts = append(opts, grpc.WithTransportCredentials(transport), grpc.WithNoProxy(), grpc.WithUnaryInterceptor(c.invoke),
		grpc.WithContextDialer(new(dial.Dialer).DialTCP),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)))
	if c.conn, err = grpc.NewClient("passthrough:///"+t.GRPC, opts...); err != nil {
		return nil, fmt.Errorf("bench: %s: %w", t.GRPC, err)
	}
	return c, nil
}

func (c *grpcConn) close() { _ = c.conn.Close() }

// invoke makes a unary call. Each of the benchmark's calls is a read, a put or has a request ID, so it can be repeated.
func (c *grpcConn) invoke(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn,
	next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	write, _ := req.(*vertebrav1.WriteRequest)
	token, err := c.target.token(ctx, locatorCaller(write.GetPutPerson()))
	if err != nil {
		return err
	}
	ctx = c.target.withCredentials(ctx, token)
	for attempt := 1; ; attempt++ {
		err := next(ctx, method, req, resp, conn, opts...)
		code := status.Code(err)
		if code != codes.Unavailable && code != codes.ResourceExhausted || attempt >= c.target.Attempts ||
			!pacing.Sleep(ctx, pacing.Backoff(250*time.Millisecond, 2*time.Second, attempt-1)) {
			return err
		}
		c.retries++
	}
}

// locatorCaller returns the caller of a locator operation. Only an application's token has the scope for a put.
func locatorCaller(put *vertebrav1.PutPerson) call.Caller {
	if put != nil {
		return call.Provider
	}
	return call.Worker
}

// withCredentials adds the caller's token and headers, if there are any.
func (t Target) withCredentials(ctx context.Context, token string) context.Context {
	var pairs []string
	if token != "" {
		pairs = append(pairs, "authorization", "Bearer "+token)
	}
	for name, values := range t.Header {
		pairs = append(pairs, strings.ToLower(name), values[0])
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

// freshness returns the staleness bound for locator reads, or nil for linearizable reads.
func (t Target) freshness() *vertebrav1.Freshness {
	if t.MaxAge == 0 {
		return nil
	}
	return &vertebrav1.Freshness{MaxAge: durationpb.New(t.MaxAge)}
}
