package unary

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/interop"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/test/bufconn"
)

// coalescingConn coalesces the writes of one millisecond, so that every eligible call is direct.
type coalescingConn struct {
	net.Conn
	mu      sync.Mutex
	unsent  []byte
	sending bool
}

func (g *coalescingConn) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unsent = append(g.unsent, p...)
	if !g.sending {
		g.sending = true
		time.AfterFunc(time.Millisecond, g.send)
	}
	return len(p), nil
}

func (g *coalescingConn) send() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.unsent) > 0 {
		p := g.unsent
		g.unsent = nil
		g.mu.Unlock()
		_, _ = g.Conn.Write(p) // the reader sees any error
		g.mu.Lock()
	}
	g.sending = false
}

// coalescingTLS gathers before encrypting: each write is a record, and a read returns one.
type coalescingTLS struct {
	credentials.TransportCredentials
}

func (g coalescingTLS) ClientHandshake(ctx context.Context, name string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := g.TransportCredentials.ClientHandshake(ctx, name, raw)
	return &coalescingConn{Conn: conn}, info, err
}

// mutualTLS returns settings for both sides, which show the same certificate.
func mutualTLS(t *testing.T) *tls.Config {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"node"}, NotAfter: time.Now().Add(time.Hour)}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	leaf, _ := x509.ParseCertificate(raw)
	trusted := x509.NewCertPool()
	trusted.AddCert(leaf)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{raw}, PrivateKey: private}},
		RootCAs:      trusted, ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert,
	}
}

// TestInterop runs gRPC's interoperability cases, except those for Google credentials and load balancing, first
// sequentially and then concurrently on one connection. A failing case exits the process.
func TestInterop(t *testing.T) {
	for _, secure := range []bool{false, true} {
		bubble(t, fmt.Sprint("TLS ", secure), func(t *testing.T) {
			var direct atomic.Int64
			both := insecure.NewCredentials()
			if secure {
				both = credentials.NewTLS(mutualTLS(t))
			}
			server := NewServer(Config{
				Credentials: both, Codec: encoding.GetCodecV2("proto"),
				MessageBytes: 4 << 20, HeaderBytes: 64 << 10, Streams: 1000, WindowBytes: 1 << 20,
				Context: func(ctx context.Context, _ metadata.MD) context.Context {
					direct.Add(1)
					from, _ := peer.FromContext(ctx)
					if info, _ := from.AuthInfo.(credentials.TLSInfo); secure != (len(info.State.VerifiedChains) == 1) {
						t.Errorf("the client's certificate: %+v", from.AuthInfo)
					}
					return ctx
				},
			})
			testpb.RegisterTestServiceServer(server, interop.NewTestServer())
			listener := bufconn.Listen(1 << 20)
			go func() { _ = server.Serve(listener) }()
			conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(coalescingTLS{both}),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				server.GracefulStop()
				_ = conn.Close()
				pass(2 * time.Second)
			}()

			ctx, client := t.Context(), testpb.NewTestServiceClient(conn)
			of := func(do func(context.Context, testpb.TestServiceClient, ...grpc.CallOption)) func() {
				return func() { do(ctx, client) }
			}
			cases := []struct {
				name   string
				direct int64
				run    func()
			}{
				{"large_unary", 0, of(interop.DoLargeUnaryCall)},
				{"empty_unary", 1, of(interop.DoEmptyUnaryCall)},
				{"client_streaming", 0, of(interop.DoClientStreaming)},
				{"server_streaming", 0, of(interop.DoServerStreaming)},
				{"ping_pong", 0, of(interop.DoPingPong)},
				{"empty_stream", 0, of(interop.DoEmptyStream)},
				{"timeout_on_sleeping_server", 0, of(interop.DoTimeoutOnSleepingServer)},
				{"cancel_after_begin", 0, of(interop.DoCancelAfterBegin)},
				{"cancel_after_first_response", 0, of(interop.DoCancelAfterFirstResponse)},
				{"custom_metadata", 1, of(interop.DoCustomMetadata)},
				{"status_code_and_message", 1, of(interop.DoStatusCodeAndMessage)},
				{"special_status_message", 1, of(interop.DoSpecialStatusMessage)},
				{"unimplemented_service", 0, func() { interop.DoUnimplementedService(ctx, testpb.NewUnimplementedServiceClient(conn)) }},
				{"unimplemented_method", 1, func() { interop.DoUnimplementedMethod(ctx, conn) }},
				{"small request, large answer", 1, func() {
					const size = 3 << 20
					reply, err := client.UnaryCall(ctx, &testpb.SimpleRequest{ResponseSize: size})
					if err != nil || !bytes.Equal(reply.GetPayload().GetBody(), make([]byte, size)) {
						t.Errorf("%d bytes, %v", len(reply.GetPayload().GetBody()), err)
					}
				}},
			}
			for _, c := range cases {
				direct.Store(0)
				c.run()
				if direct.Load() != c.direct {
					t.Errorf("%s: %d direct calls, want %d", c.name, direct.Load(), c.direct)
				}
			}
			var all sync.WaitGroup
			for _, c := range cases {
				for range 3 {
					all.Go(c.run)
				}
			}
			all.Wait()
		})
	}
}
