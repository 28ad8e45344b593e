package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/base"
	"vertebra/cmd/vertebra/cli"
)

func TestDrainPeriodKeepsAnUnreadyNodeRunning(t *testing.T) {
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	broken, failed, stopped := errors.New("broken"), make(chan error, 1), false
	runner := Runner{StartNode: func(running context.Context, _ Settings, with Deps) (*Running, error) {
		return &Running{
			Failed: failed,
			Shards: func(context.Context) error { return nil },
			Retire: func(ctx context.Context) {
				if with.Ready() == nil || running.Err() != nil || stopped {
					t.Errorf("during the drain: readiness %v, context %v, stopped %v", with.Ready(), running.Err(), stopped)
				}
				failed <- broken // ends the drain period early
				<-ctx.Done()
			},
			Stop: func(context.Context) error { stopped = true; return nil },
		}, nil
	}}
	settings := Settings{Admin: "127.0.0.1:0", DrainPeriod: time.Hour, OnReady: signal}
	prepare := func(context.Context, *Running, *AdminServer) error { return nil }
	if err := runner.RunNode(ctx, settings, slog.New(slog.DiscardHandler), prepare); !errors.Is(err, broken) || !stopped {
		t.Errorf("got %v, stopped %v; want the node's failure and a stopped node", err, stopped)
	}
}

func TestDrainPeriodDoesNotDelayAStartingNode(t *testing.T) {
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	runner := Runner{StartNode: func(starting context.Context, _ Settings, _ Deps) (*Running, error) {
		signal()
		<-starting.Done()
		return nil, starting.Err()
	}}
	settings := Settings{Admin: "127.0.0.1:0", DrainPeriod: time.Hour}
	if err := runner.RunNode(ctx, settings, slog.New(slog.DiscardHandler), nil); err != nil {
		t.Error(err)
	}
}

func TestRemovedNodeDrainsAndStopsCleanly(t *testing.T) {
	barred := fmt.Errorf("%w: the cluster was recovered without it", base.ErrRemoved)
	for failure, planned := range map[error]bool{base.ErrRemoved: true, barred: false} {
		failed, drained := make(chan error, 1), false
		runner := Runner{StartNode: func(_ context.Context, _ Settings, with Deps) (*Running, error) {
			return &Running{
				Failed: failed,
				Shards: func(context.Context) error { return nil },
				Retire: func(context.Context) { drained = with.Ready() != nil },
				Stop:   func(context.Context) error { return nil },
			}, nil
		}}
		settings := Settings{Admin: "127.0.0.1:0", DrainPeriod: time.Hour, OnReady: func() { failed <- failure }}
		prepare := func(context.Context, *Running, *AdminServer) error { return nil }
		err := runner.RunNode(t.Context(), settings, slog.New(slog.DiscardHandler), prepare)
		if drained != planned || (err == nil) != planned {
			t.Errorf("after %q: drained %v, error %v", failure, drained, err)
		}
	}
}

func TestDrainPeriodEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := make(chan error, 1)
		failed <- base.ErrRemoved // a removal does not shorten it
		node, began := Running{Failed: failed, Retire: func(ctx context.Context) { <-ctx.Done() }}, time.Now()
		if err := node.drain(t.Context(), time.Minute); err != nil || time.Since(began) != time.Minute {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestMonitorServesOnlyProbesAndMetrics(t *testing.T) {
	unready := errors.New("private reason")
	for _, test := range []struct {
		path  string
		state error
		want  int
	}{
		{"/livez", unready, 200}, {"/metrics", unready, 200}, {"/readyz", unready, 503}, {"/readyz", nil, 200},
		{"/", nil, 404}, {"/debug/pprof/heap", nil, 404}, {"/cluster/v1/status", nil, 404},
	} {
		w := httptest.NewRecorder()
		handler := monitorHandler(NewRegistry(), func() error { return test.state })
		handler.ServeHTTP(w, httptest.NewRequest("GET", test.path, nil))
		if w.Code != test.want || strings.Contains(w.Body.String(), unready.Error()) {
			t.Errorf("%s: got %d %.80q, want %d", test.path, w.Code, w.Body, test.want)
		}
	}
}

func TestSystemdDoesNotRestartARemovedNode(t *testing.T) {
	for _, atStart := range []error{nil, base.ErrRemoved} {
		failed, nothing := make(chan error, 1), func(context.Context) error { return nil }
		runner := Runner{StartNode: func(context.Context, Settings, Deps) (*Running, error) {
			return &Running{Failed: failed, Shards: nothing, Stop: nothing}, atStart
		}}
		settings := Settings{Admin: "127.0.0.1:0", OnReady: func() { failed <- base.ErrRemoved }}
		settings.Systemd = &Systemd{notify: func(string) error { return nil }}
		prepare := func(context.Context, *Running, *AdminServer) error { return nil }
		err := runner.RunNode(t.Context(), settings, slog.New(slog.DiscardHandler), prepare)
		if exit, ok := errors.AsType[*cli.StatusError](err); !ok || exit.Status != cli.ExitUsage {
			t.Errorf("after a start with %v: got %#v, want status 2", atStart, err)
		}
	}
}
