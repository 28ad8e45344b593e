package consensus

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Raft abandons futures that are waiting for the state machine at shutdown, so Close must complete them first. synctest
// detects any leaked goroutine.
func TestClosingWhileApplyIsSlowLeavesNothing(t *testing.T) {
	for name, names := range map[string][]string{"alone": {"a"}, "of three": {"a", "b", "c"}, "cut off": {"a", "b", "c"}} {
		t.Run(name, func(t *testing.T) {
			for range 6 { // raft may see the shutdown or the next entry first
				synctest.Test(t, func(t *testing.T) { closeWhileApplyIsSlow(t, names, name == "cut off") })
			}
		})
	}
}

func closeWhileApplyIsSlow(t *testing.T, names []string, cutOff bool) {
	n := newNetwork(t, Limits{}, names...)
	a := n.lead("a")
	gate := make(chan struct{})
	a.machine.mu.Lock()
	a.machine.gate = gate
	a.machine.mu.Unlock()
	var proposing sync.WaitGroup
	for range 200 {
		proposing.Go(func() {
			if _, err := a.group.Propose(context.Background(), Proposal{Payload: incompressible(8 << 10)}); err != nil &&
				!errors.Is(err, ErrOutcomeUnknown) && !errors.Is(err, ErrClosed) && !errors.Is(err, ErrNotLeader) {
				t.Error(err)
			}
		})
	}
	<-time.After(100 * time.Millisecond)
	if cutOff {
		n.setCut("a", true)
	}
	closed := make(chan struct{})
	go func() { n.close(); close(closed) }()
	<-time.After(5 * time.Second)
	close(gate)
	<-closed
	proposing.Wait()
}

// The group closes while a leadership transfer is queued behind an append in raft's main loop.
func TestClosingDuringATransferLeavesNothing(t *testing.T) {
	for range 20 { // raft may see the shutdown or the transfer first
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, Limits{}, "a", "b", "c")
			a := n.lead("a")
			n.settle()
			a.log.slow(50 * time.Millisecond)
			var changing sync.WaitGroup
			changing.Go(func() { _ = a.group.Membership.Demote(t.Context(), "c", 0) })
			synctest.Wait()
			changing.Go(func() { _ = a.group.Membership.Transfer(t.Context(), "b") })
			synctest.Wait()
			if err := a.group.Close(t.Context()); err != nil {
				t.Error(err)
			}
			changing.Wait()
			n.close()
		})
	}
}

// A follower's unapplied entries stay on disk rather than in memory.
func TestAFollowerHoldsAFewEntriesToApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 10_000
		n := newNetwork(t, Limits{UnappliedBytes: 4 * size, AppendEntries: 4}, "a", "b", "c")
		defer n.close()
		a, b := n.lead("a"), n.nodes["b"]
		n.settle()
		gate := make(chan struct{})
		b.machine.mu.Lock()
		b.machine.gate = gate
		b.machine.mu.Unlock()
		for range 100 {
			propose(t, a.group, string(incompressible(size)))
		}
		<-time.After(time.Second)
		b.group.backlog.mu.Lock()
		held := len(b.group.backlog.entries)
		b.group.backlog.mu.Unlock()
		if held < 5 || held > 4+4+1 {
			t.Errorf("%d entries wait to be applied", held)
		}
		b.machine.mu.Lock()
		b.machine.gate = nil
		b.machine.mu.Unlock()
		close(gate)
		n.settle()
		if got := len(b.machine.all()); got != 100 {
			t.Errorf("%d entries were applied", got)
		}
	})
}

// incompressible returns a payload that keeps its size in the log.
func incompressible(size int) []byte {
	payload := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(payload)
	return payload
}
