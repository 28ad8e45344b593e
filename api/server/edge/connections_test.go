package edge

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/lab/memconn"
)

// openHTTP sends a request on a new connection, and returns a function that reports whether that is still open.
func openHTTP(t *testing.T, l memconn.Listener, path string) func() bool {
	conn, err := l.Dial(t.Context(), "tcp", "node")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	var closed atomic.Bool
	go func() {
		_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: node\r\n\r\n", path)
		_, _ = io.Copy(io.Discard, conn)
		closed.Store(true)
	}()
	return func() bool { return !closed.Load() }
}

// openGRPC is like openHTTP, with a call that either ends at once or stays open.
func openGRPC(t *testing.T, l memconn.Listener, busy bool) func() bool {
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return l.Dial(ctx, "tcp", to) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if busy {
		_, err = healthv1.NewHealthClient(conn).Watch(t.Context(), &healthv1.HealthCheckRequest{})
	} else {
		_, err = healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{})
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() bool { return conn.GetState() == connectivity.Ready }
}

func TestLongestIdleConnectionMakesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Cluster: &apitest.Cluster{Time: time.Now()}, Access: access.Sandbox{}, Random: rand.Reader})
		e.connections.limit = func() int { return 4 }
		web := e.Server(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/busy" {
				<-r.Context().Done()
			}
		}))
		defer web.Close()
		rpc := e.GRPCServer(nil, nil)
		defer rpc.Stop()
		webPort, rpcPort := memconn.Listen(1<<20), memconn.Listen(1<<20)
		go func() { _ = web.Serve(e.HTTPListener(webPort)) }()
		go func() { _ = rpc.Serve(e.Listener(rpcPort)) }()

		var conns []func() bool
		expect := func(added func() bool, want string) {
			t.Helper()
			conns = append(conns, added)
			time.Sleep(time.Second)
			for i, isOpen := range conns {
				if isOpen() != (want[i] == 'o') {
					t.Fatalf("connection %d differs from %q, in which o is open", i+1, want)
				}
			}
		}
		expect(openHTTP(t, webPort, "/busy"), "o")
		expect(openGRPC(t, rpcPort, true), "oo")
		expect(openGRPC(t, rpcPort, false), "ooo")
		expect(openHTTP(t, webPort, "/"), "oooo")
		expect(openHTTP(t, webPort, "/busy"), "oo-oo")
		expect(openGRPC(t, rpcPort, true), "oo--oo")
		expect(openHTTP(t, webPort, "/"), "oo--oo-")
		rpc.Stop()
		synctest.Wait()
		expect(openHTTP(t, webPort, "/"), "o---o--o")
	})
}
