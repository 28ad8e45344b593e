package consensus

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// testQueue counts the lanes that have started and not yet run.
type testQueue struct {
	*proposalQueue
	started int
}

func newTestQueue() *testQueue {
	q := new(testQueue)
	q.proposalQueue = newProposalQueue(Config{}.withDefaults().Limits, systemClock{}, func() { q.started++ })
	return q
}

func (q *testQueue) add(n int) []*pending {
	return q.push(make([]Proposal, n), make([]ProposalResult, n))
}

// expectEntries runs the lanes, and checks how many proposals each takes.
func (q *testQueue) expectEntries(t *testing.T, want ...int) {
	t.Helper()
	var got []int
	for ; q.started > 0; q.started-- {
		got = append(got, len(q.take()))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the lanes took %v, want %v", got, want)
	}
}

func TestQueueFillsAnEntryWhileOneIsInFlight(t *testing.T) {
	q := newTestQueue()
	q.add(1)
	q.add(1)
	q.expectEntries(t, 2)
	q.add(1)
	q.add(2)
	q.expectEntries(t)
	q.note(func(p *sendPolicy) { p.noteResult(time.Millisecond, 5) })
	q.expectEntries(t, 3)
}

func TestClosedQueueFailsItsProposals(t *testing.T) {
	q := newTestQueue()
	waiter := q.add(1)[0]
	q.close(ErrClosed)
	q.expectEntries(t, 0)
	if resp := <-waiter.done; resp.err != ErrClosed {
		t.Errorf("got %v", resp.err)
	}
	q.add(1)
	q.expectEntries(t)
}

func TestQueueContinuesAfterAWithdrawal(t *testing.T) {
	q := newTestQueue()
	if !q.withdraw(q.add(1)[0]) {
		t.Fatal("the proposal is not queued")
	}
	q.expectEntries(t, 0)
	q.add(1)
	q.expectEntries(t, 1)
}

func TestQueuePipelinesLargeEntriesInAFlood(t *testing.T) {
	q := newTestQueue()
	q.policy = sendPolicy{flight: minLatency(20 * time.Millisecond), excess: time.Second}
	full := q.limits.BatchPayloads
	q.add(2*full + 1)
	q.expectEntries(t, full, full)
	q.add(full/2 - 1)
	q.expectEntries(t, full/2)
}

func TestLaneLingersUntilEnoughProposalsArrive(t *testing.T) {
	for more, want := range map[int]time.Duration{18: maxLinger, 19: maxLinger / 4} {
		synctest.Test(t, func(t *testing.T) {
			q, began := newTestQueue(), time.Now()
			q.policy = sendPolicy{writers: 20, excess: maxLinger}
			q.add(1)
			time.AfterFunc(maxLinger/4, func() { q.add(more) })
			q.linger()
			if got := time.Since(began); got != want {
				t.Errorf("with %d more, the lane waited %v, want %v", more, got, want)
			}
			q.expectEntries(t, 1+more)
		})
	}
}
