package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"vertebra/api/server/edge/unary"
)

// slowHealth is a health service whose Check ignores cancellation and returns when finish yields.
type slowHealth struct {
	healthv1.UnimplementedHealthServer
	finish <-chan time.Time
}

func (h slowHealth) Check(context.Context, *healthv1.HealthCheckRequest) (*healthv1.HealthCheckResponse, error) {
	<-h.finish
	return &healthv1.HealthCheckResponse{}, nil
}

// startGRPCCall serves h beside an idle HTTP server and starts one call, whose error arrives on the returned channel.
func startGRPCCall(t *testing.T, h slowHealth, log *bytes.Buffer) (*ports, <-chan error) {
	listener := bufconn.Listen(1 << 16)
	p := &ports{
		log: slog.New(slog.NewTextHandler(log, nil)), httpServer: &http.Server{},
		handshakes: &handshakeListener{Listener: listener, pending: map[*handshakeConn]struct{}{}},
		grpcServer: unary.NewServer(unary.Config{
			Codec: encoding.GetCodecV2("proto"), MessageBytes: 1 << 10, HeaderBytes: 1 << 14, Streams: 10, WindowBytes: 1 << 16,
		}),
	}
	healthv1.RegisterHealthServer(p.grpcServer, h)
	go func() { _ = p.grpcServer.Serve(p.handshakes) }()
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	result := make(chan error, 1)
	go func() {
		_, err := healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{})
		result <- err
	}()
	synctest.Wait()
	return p, result
}

func TestShutdownLetsGRPCCallsFinish(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		p, result := startGRPCCall(t, slowHealth{finish: time.NewTimer(drainTime - time.Millisecond).C}, &log)
		if err := p.stop(t.Context()); err != nil || log.Len() > 0 {
			t.Errorf("stop: %v, logged %q", err, &log)
		}
		if err := <-result; err != nil {
			t.Errorf("the call in progress failed: %v", err)
		}
	})
}

func TestShutdownAbandonsAHandlerThatHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		finish := make(chan time.Time)
		defer close(finish)
		p, result := startGRPCCall(t, slowHealth{finish: finish}, &log)
		start := time.Now()
		err := p.stop(t.Context())
		if took := time.Since(start); err != nil || took != drainTime+abortTime || !strings.Contains(log.String(), "did not stop") {
			t.Errorf("stop: %v after %v, logged %q", err, took, &log)
		}
		if err := <-result; err == nil {
			t.Error("the aborted call succeeded")
		}
	})
}

func TestShutdownDeadlineHoldsIfAServerHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), drainTime+abortTime)
		defer cancel()
		hang, aborted := make(chan struct{}), make(chan time.Time, 1)
		defer close(hang)
		start := time.Now()
		stopped := stopServers(ctx, []stopper{
			{drain: func(context.Context) { <-hang }, abort: func() { <-hang }},
			{drain: func(ctx context.Context) { <-ctx.Done() }, abort: func() { aborted <- time.Now() }},
		})
		if took := time.Since(start); stopped || took != drainTime+abortTime {
			t.Errorf("stopServers returned %v after %v", stopped, took)
		}
		if after := (<-aborted).Sub(start); after != drainTime {
			t.Errorf("the other server was aborted after %v, want %v", after, drainTime)
		}
	})
}

// A node must abandon a hung disk before systemd kills it, or its last log line is lost.
func TestClosingIsAbandonedBeforeTheSupervisorKills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const supervisorTimeout = 15 * time.Second
		hang := make(chan struct{})
		defer close(hang)
		start := time.Now()
		err := closeInTime(func() error { <-hang; return nil })
		if took := time.Since(start); !errors.Is(err, ErrNotClosed) || StopTimeout+took+AdminStopTimeout >= supervisorTimeout {
			t.Errorf("closeInTime returned %v after %v", err, took)
		}
	})
}
