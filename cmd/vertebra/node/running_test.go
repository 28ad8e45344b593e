package node

import (
	"context"
	"errors"
	"log/slog"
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

func TestReadiness(t *testing.T) {
	r := &readiness{}
	r.wait("a")
	r.wait("b")
	r.done("a")
	r.done("unknown")
	if err := r.ready(); err == nil || err.Error() != "b" {
		t.Errorf("got %v", err)
	}
	r.done("b")
	if err := r.ready(); err != nil {
		t.Errorf("got %v", err)
	}
}
