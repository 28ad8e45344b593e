package edge

import (
	"context"
	"net"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

func healthClient(t *testing.T) healthv1.HealthClient {
	server, listener := grpc.NewServer(), bufconn.Listen(1<<16)
	new(Edge).RegisterGRPC(server, nil)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:memory", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return healthv1.NewHealthClient(conn)
}

func TestHealthKnowsOnlyRegisteredServices(t *testing.T) {
	client := healthClient(t)
	list, err := client.List(t.Context(), &healthv1.HealthListRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for name, known := range map[string]bool{"": true, "grpc.health.v1.Health": true, "misspelt": false} {
		wantCode, wantStatus := codes.NotFound, healthv1.HealthCheckResponse_SERVICE_UNKNOWN
		if known {
			wantCode, wantStatus = codes.OK, healthv1.HealthCheckResponse_SERVING
		}
		request := &healthv1.HealthCheckRequest{Service: name}
		if _, err := client.Check(t.Context(), request); status.Code(err) != wantCode {
			t.Errorf("Check(%q): %v, want %v", name, err, wantCode)
		}
		watch, err := client.Watch(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := watch.Recv(); got.GetStatus() != wantStatus {
			t.Errorf("Watch(%q): %v, %v, want %v", name, got, err, wantStatus)
		}
		if _, listed := list.GetStatuses()[name]; listed != known {
			t.Errorf("List includes %q: %v", name, listed)
		}
	}
}

func TestCompressedCallsAreUnimplemented(t *testing.T) {
	client, request := healthClient(t), &healthv1.HealthCheckRequest{}
	var header metadata.MD
	_, err := client.Check(t.Context(), request, grpc.UseCompressor(gzip.Name), grpc.Header(&header))
	if status.Code(err) != codes.Unimplemented || !slices.Equal(header["grpc-accept-encoding"], []string{"identity"}) {
		t.Errorf("unary call: %v, with header %v", err, header)
	}
	watch, err := client.Watch(t.Context(), request, grpc.UseCompressor(gzip.Name))
	if err == nil {
		_, err = watch.Recv()
	}
	if status.Code(err) != codes.Unimplemented {
		t.Errorf("stream: %v", err)
	}
}
