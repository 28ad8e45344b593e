package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// slowLedger is a ledger with a slow Apply.
type slowLedger struct {
	*ledger
	takes time.Duration
}

func (m slowLedger) Apply(entries []Entry) ([][]any, error) {
	<-time.After(m.takes)
	return m.ledger.Apply(entries)
}

const ms = time.Millisecond

// A measured proposal reports its queue, sync and apply times. Other proposals report nothing.
func TestStagesOfALoneVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, machine := newMemoryLog(), &ledger{}
		c := loneConfig(log, machine)
		c.Machine, c.Limits = slowLedger{machine, 5 * ms}, Limits{BatchPayloads: 1}
		g := openLone(t, c)
		log.slow(10 * ms)
		before := make(chan ApplyResult, 1)
		go func() { before <- propose(t, g, "before") }()
		<-time.After(4 * ms)
		a, err := g.Propose(timeout(t), Proposal{Payload: []byte("timed"), Measure: true})
		if err != nil {
			t.Fatal(err)
		}
		if want := (Stages{Queue: 11 * ms, Sync: 10 * ms, Apply: 5 * ms}); a.Stages == nil || *a.Stages != want {
			t.Errorf("stages %+v, want %+v", a.Stages, want)
		}
		if other := <-before; other.Stages != nil {
			t.Errorf("unasked: %+v", other.Stages)
		}
		synctest.Wait() // results are delivered before the stopwatch stops
		if at := g.watch.read(); !at.IsZero() {
			t.Error("the clock is read when nobody asks any longer")
		}
		closeGroup(t, g)
	})
}

// Quorum time starts after the leader's own sync.
func TestStagesOfThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{}, "a", "b", "c")
		defer n.close()
		leader := n.leader()
		for _, r := range n.nodes {
			r.log.slow(30 * ms)
		}
		leader.log.slow(10 * ms)
		a, err := leader.group.Propose(timeout(t), Proposal{Payload: []byte("timed"), Measure: true})
		if err != nil {
			t.Fatal(err)
		}
		if want := (Stages{Sync: 10 * ms, Quorum: 30 * ms}); a.Stages == nil || *a.Stages != want {
			t.Errorf("stages %+v, want %+v", a.Stages, want)
		}
	})
}
