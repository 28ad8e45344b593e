package cluster_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// stuckLog is a log handler that can block, which stalls raft's main loop.
type stuckLog struct {
	slog.Handler
	mu    sync.RWMutex
	stuck chan struct{} // nil unless blocked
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

// set blocks the handler and returns a function that releases it.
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

// A leader's raft loop stalls for a reason other than the disk. Its heartbeats continue and prevent an election, so it
// must transfer leadership itself and report that it needs a restart.
func TestStalledRaftLoop(t *testing.T) {
	testenv.SkipByDefault(t)
	t.Parallel() // in real time, because raft holds the mutex of its logger while the log is stuck
	logs := map[string]*stuckLog{}
	nodes := StartCluster(t, 3, func(c *cluster.Config) {
		c.Shards = 3
		logs[c.NodeID] = &stuckLog{}
		c.Logger = slog.New(logs[c.NodeID])
	})
	Populate(t, nodes[0], 30)
	Settle(t, nodes[0])
	sick, subject := Leading(t, nodes)
	written := writes(nodes, subject)
	end := logs[sick.Identity().Node].set()
	t.Cleanup(end) // before the node is closed
	for _, s := range sick.Table().Shards() {
		if r := s.Local(); r != nil && r.Established() {
			asking, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			_ = r.Group().Membership.Transfer(asking, string(r.Successor().ID)) // makes the raft loop log a message
			cancel()
		}
	}
	Until(t, "others lead all shards", func() (all bool) {
		count := 0
		for _, n := range nodes {
			if n != sick {
				count += Led(n)
			}
		}
		return count == 4
	})
	Until(t, "the node says that it stands still", func() bool { return errors.Is(sick.CheckStalled(), cluster.ErrRaftStalled) })
	writeWithout(t, nodes, sick, subject)
	end()
	Until(t, "it goes on", func() bool { return sick.CheckStalled() == nil })
	gap, acked, errs := written()
	t.Logf("longest gap between writes %v, %d written", gap.Round(time.Millisecond), acked)
	if len(errs) > 0 {
		t.Errorf("%d writes failed: %v", len(errs), errs)
	}
}
