package e2e

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/test/bufconn"

	"vertebra/api/server/edge"
)

// Clients may send keepalive pings at gRPC's maximum rate, with an idle stream or with no call, without being
// disconnected.
func TestQuietClientsMayPing(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a quiet stream", "no call"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { pingQuietly(t, name != "no call") })
		})
	}
}

func pingQuietly(t *testing.T, watches bool) {
	r := newRig(t, edge.Limits{})
	listener := bufconn.Listen(1 << 16)
	server := r.edge.GRPCServer(nil, nil)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := healthv1.NewHealthClient(conn)
	if _, err := client.Check(t.Context(), &healthv1.HealthCheckRequest{}); err != nil {
		t.Fatal(err)
	}
	if watches {
		ctx, end := context.WithCancel(t.Context())
		defer end()
		watch, err := client.Watch(ctx, &healthv1.HealthCheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := watch.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Wait() // gRPC starts calls before it reports the connection as ready
	quiet, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	if conn.WaitForStateChange(quiet, connectivity.Ready) {
		t.Errorf("the connection is %v", conn.GetState())
	}
}
