package consensus

import (
	"slices"
	"testing"
	"time"
)

// testQueue counts the lanes that have started and not yet run.
type testQueue struct {
	*proposalQueue
	started int
}

func newTestQueue() *testQueue {
	q := new(testQueue)
	q.proposalQueue = newProposalQueue(Config{}.withDefaults().Limits, func() { q.started++ })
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
	q.note(func(p *sendPolicy) { p.noteResult(time.Millisecond) })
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

// An uneven disk makes entries slow although the cores are idle. A write that finds no entry in flight must not wait.
func TestQueueSendsAtOnceAfterSlowEntries(t *testing.T) {
	q := newTestQueue()
	q.policy = sendPolicy{flight: minLatency(2 * time.Millisecond), excess: 12 * time.Millisecond}
	q.add(1)
	q.expectEntries(t, 1)
}
