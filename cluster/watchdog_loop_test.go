package cluster

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"
)

// stuckLog is a node's log that raft waits for while it is stuck, as for any fault that stops its main loop.
type stuckLog struct {
	slog.Handler
	mu    sync.RWMutex
	stuck chan struct{} // nil: it is not
}

// Enabled implements slog.Handler.
func (l *stuckLog) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (l *stuckLog) Handle(_ context.Context, r slog.Record) error {
	l.mu.RLock()
	stuck := l.stuck
	l.mu.RUnlock()
	if stuck != nil && strings.HasPrefix(r.Message, "raft: ") {
		<-stuck
	}
	return nil
}

// WithAttrs implements slog.Handler.
func (l *stuckLog) WithAttrs([]slog.Attr) slog.Handler { return l }

// set has it stuck, and returns what ends that.
func (l *stuckLog) set() (end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	stuck := make(chan struct{})
	l.stuck = stuck
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stuck = nil
		close(stuck)
	})
}

// Raft's main loop stands still on a leader, for a reason that is none of the disk's. The leader's heartbeats go on, so its
// followers elect no other: it has to give up its leaderships itself. It says that it should be restarted.
func TestALeaderWhoseLoopStandsStill(t *testing.T) {
	t.Parallel() // in real time, because raft holds the mutex of its logger while the log is stuck
	logs := map[string]*stuckLog{}
	nodes := startCluster(t, 3, func(c *Config) {
		c.Shards = 3
		logs[c.NodeID] = &stuckLog{}
		c.Logger = slog.New(logs[c.NodeID])
	})
	populate(t, nodes[0], 30)
	settle(t, nodes[0])
	sick, subject := leading(t, nodes)
	written := writes(nodes, subject)
	end := logs[sick.identity.Node].set()
	t.Cleanup(end) // before the node is closed
	for _, s := range sick.Shards() {
		if r := s.Held.Load(); r != nil && r.Established() {
			asking, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			_ = r.Group().Transfer(asking, string(r.Successor().ID)) // raft's loop logs that it begins
			cancel()
		}
	}
	until(t, "others lead all shards", func() (all bool) {
		count := 0
		for _, n := range nodes {
			if n != sick {
				count += led(n)
			}
		}
		return count == 4
	})
	until(t, "the node says that it stands still", func() bool { return errors.Is(sick.StandsStill(), errStandsStill) })
	writeWithout(t, nodes, sick, subject)
	end()
	until(t, "it goes on", func() bool { return sick.StandsStill() == nil })
	gap, acked, errs := written()
	t.Logf("longest gap between writes %v, %d written", gap.Round(time.Millisecond), acked)
	if len(errs) > 0 {
		t.Errorf("%d writes failed: %v", len(errs), errs)
	}
}
