package system

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"

	"vertebra/cmd/vertebra/node"
	"vertebra/lab/launch"
)

// Stopping a node while it waits for its peers is not a failure.
func TestStoppedWhileStarting(t *testing.T) {
	p := newTestProgram()
	ctx, cancel := context.WithCancel(t.Context())
	p.StartNode = func(ctx context.Context, _ node.Settings, _ node.Deps) (*node.Running, error) {
		cancel()
		<-ctx.Done()
		return nil, fmt.Errorf("1 of 3 founders: %w", ctx.Err())
	}
	if err := p.RunNode(ctx, node.Settings{Admin: "127.0.0.1:0"}, slog.New(slog.DiscardHandler), nil); err != nil {
		t.Error(err)
	}
}

// A node is not ready while it rejects every request, so that load balancers avoid it.
func TestNotReadyWhileUnhealthy(t *testing.T) {
	p := newTestProgram()
	ctx, cancel := context.WithCancel(t.Context())
	var full atomic.Bool
	p.StartNode = func(ctx context.Context, s node.Settings, with node.Deps) (*node.Running, error) {
		running, err := p.node.start(ctx, s, with)
		running.CheckHealth = func() error {
			if full.Load() {
				return errors.New("cannot write the audit log")
			}
			return nil
		}
		return running, err
	}
	at, ready, ended := make(chan string, 1), make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- p.RunNode(ctx, node.Settings{Admin: "127.0.0.1:0", GRPC: "127.0.0.1:0", OnReady: func() { close(ready) }}, slog.New(slog.DiscardHandler), func(_ context.Context, _ *node.Running, admin *node.AdminServer) error {
			at <- "http://" + admin.Address()
			return nil
		})
	}()
	admin := <-at
	<-ready
	if !launch.Ready(t.Context(), admin) {
		t.Error("it was said to be ready, and does not say so")
	}
	full.Store(true)
	if launch.Ready(t.Context(), admin) {
		t.Error("it says that it is ready, and answers nobody")
	}
	full.Store(false)
	if !launch.Ready(t.Context(), admin) {
		t.Error("it can answer again, and does not say so")
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
