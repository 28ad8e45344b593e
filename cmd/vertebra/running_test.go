package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A node waits for its shards, but not for ever for one without a leader. The test pauses only in simulated time.
func TestAwaitShards(t *testing.T) {
	broken := errors.New("broken")
	for name, test := range map[string]struct {
		shards func(context.Context) error
		want   error
		took   time.Duration
	}{
		"served":  {func(context.Context) error { time.Sleep(time.Second); return nil }, nil, time.Second},
		"not led": {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, nil, shardReadyTimeout},
		"broken":  {func(context.Context) error { return broken }, broken, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				err := awaitShards(t.Context(), test.shards, slog.New(slog.DiscardHandler))
				if took := time.Since(began); !errors.Is(err, test.want) || took != test.took {
					t.Errorf("%v after %v", err, took)
				}
			})
		})
	}
}

// Stopping a node while it waits for its peers is not a failure.
func TestStoppedWhileStarting(t *testing.T) {
	p := newTestProgram()
	ctx, cancel := context.WithCancel(t.Context())
	p.startNode = func(ctx context.Context, _ settings, _ nodeDeps) (*runningNode, error) {
		cancel()
		<-ctx.Done()
		return nil, fmt.Errorf("1 of 3 founders: %w", ctx.Err())
	}
	if err := p.runNode(ctx, settings{Admin: "127.0.0.1:0"}, slog.New(slog.DiscardHandler), nil); err != nil {
		t.Error(err)
	}
}

// A node is not ready while it rejects every request, so that load balancers avoid it.
func TestNotReadyWhileUnhealthy(t *testing.T) {
	p := newTestProgram()
	ctx, cancel := context.WithCancel(t.Context())
	var full atomic.Bool
	p.startNode = func(ctx context.Context, s settings, with nodeDeps) (*runningNode, error) {
		node, err := p.node.start(ctx, s, with)
		node.checkHealth = func() error {
			if full.Load() {
				return errors.New("cannot write the audit log")
			}
			return nil
		}
		return node, err
	}
	at, ready, ended := make(chan string, 1), make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- p.runNode(ctx, settings{Admin: "127.0.0.1:0", GRPC: "127.0.0.1:0", onReady: func() { close(ready) }}, slog.New(slog.DiscardHandler), func(_ context.Context, _ *runningNode, admin *adminServer) error {
			at <- "http://" + admin.address()
			return nil
		})
	}()
	admin := <-at
	if <-ready; !isReady(t.Context(), admin) {
		t.Error("it was said to be ready, and does not say so")
	}
	full.Store(true)
	if isReady(t.Context(), admin) {
		t.Error("it says that it is ready, and answers nobody")
	}
	full.Store(false)
	if !isReady(t.Context(), admin) {
		t.Error("it can answer again, and does not say so")
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// A node's failure cancels any startup step that is waiting for peers.
func TestNodeFailureCancelsStartup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken, failed := errors.New("broken"), make(chan error, 1)
		time.AfterFunc(time.Second, func() { failed <- broken })
		began := time.Now()
		err := unlessFailed(t.Context(), failed, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		if took := time.Since(began); !errors.Is(err, broken) || took != time.Second {
			t.Errorf("%v after %v", err, took)
		}
	})
}
