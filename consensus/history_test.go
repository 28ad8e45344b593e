package consensus

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// rolledBackNetwork returns three nodes whose majority has lost committed writes: b missed them and c was rolled back. Node a
// has them, the given number of terms ahead, and returns last after a stop or a power loss.
func rolledBackNetwork(t *testing.T, powerLost bool, terms int) (n *network, lost ApplyResult) {
	n = newNetwork(t, Limits{}, "a", "b", "c")
	a, c := n.lead("a"), n.nodes["c"]
	propose(t, a.group, "before")
	n.settle()
	for _, r := range n.nodes {
		must(t, r.machine.Flush())
	}
	log, machine := c.log.crash(), c.machine.crash()
	n.setCut("b", true)
	for range terms {
		n.lead("c")
		n.lead("a")
	}
	propose(t, a.group, "lost")
	lost = propose(t, a.group, "lost, too") // so that a and c record the first as committed
	n.setCut("a", true)
	c.restart(func() { c.log, c.machine = log, machine })
	n.setCut("b", false)
	b := n.leader()
	propose(t, b.group, "since")
	if !powerLost {
		must(t, a.machine.Flush())
	}
	a.crash()
	return n, lost
}

// diverged waits until a group has ended because it diverged.
func diverged(t *testing.T, g *Group) *DivergedError {
	t.Helper()
	var why *DivergedError
	for range 3000 {
		if errors.As(g.closedErr(), &why) && errors.Is(g.closedErr(), ErrFailed) {
			return why
		}
		<-time.After(10 * time.Millisecond)
	}
	t.Fatalf("the group goes on: %v, %v", g.closedErr(), g.Stats())
	return nil
}

// A replica stops with its data intact rather than follow a group that lost committed entries. After a power loss, it
// relies on the persisted commit index.
func TestCommittedEntriesAreNeverTruncated(t *testing.T) {
	for _, powerLost := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, lost := rolledBackNetwork(t, powerLost, 0)
			defer n.close()
			a := n.nodes["a"]
			n.setCut("a", false)
			why := diverged(t, a.group)
			if why.Committed < lost.Index-1 {
				t.Errorf("power lost %v: %+v, lost was %d", powerLost, why, lost.Index)
			}
			if has, err := a.group.logs.has(lost.Index, lost.Term); err != nil || !has {
				t.Errorf("power lost %v: what was lost is not in the log any more: %v", powerLost, err)
			}
		})
	}
}

// Voters that continued without a do not elect it, although it has the newest log. As leader it would force both to
// rebuild, leaving no majority.
func TestDivergedCandidateIsNotElected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := rolledBackNetwork(t, false, 2)
		defer n.close()
		leader := n.leader()
		<-time.After(time.Second) // until the follower learns the commit index
		n.setCut(leader.name, true)
		n.setCut("a", false)
		<-time.After(10 * time.Second)
		if a := n.nodes["a"]; a.group.IsLeader() {
			t.Error("a leads")
		}
		n.setCut(leader.name, false)
		diverged(t, n.nodes["a"].group)
		propose(t, n.leader().group, "last")
	})
}

// rebuild rebuilds a diverged replica as package cluster does.
func (r *replica) rebuild() {
	r.close()
	end := LogEnd{}
	for _, other := range r.net.nodes {
		if g, _ := other.now(); other != r && g.Leadership.Established() && g.Term() > end.Term {
			end = LogEnd{g.Term(), g.LastIndex()}
		}
	}
	r.restart(func() {
		must(r.net.t, SaveDivergedElectionState(r.log, end))
		r.log, r.machine, r.returned = r.log.erase(), &ledger{}, true
	})
}

// A rebuilt replica receives the group's state and votes again.
func TestDivergedReplicaIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := rolledBackNetwork(t, false, 0)
		defer n.close()
		a := n.nodes["a"]
		n.setCut("a", false)
		diverged(t, a.group)
		a.rebuild()
		n.settle()
		if got := a.machine.all(); !slices.Equal(got, []string{"before", "since"}) {
			t.Errorf("it has %q", got)
		}
		n.setCut(n.leader().name, true) // both remaining nodes must vote
		propose(t, n.leader().group, "last")
	})
}

// A leader that reused the replica's last term may have a shorter log, so the saved position must be lowered.
func TestLeaveDivergedLowersSavedPosition(t *testing.T) {
	log := newMemoryLog()
	g := openLone(t, loneConfig(log, &ledger{}))
	last := propose(t, g, "one")
	closeGroup(t, g)
	for _, c := range []struct {
		leader LogEnd
		want   uint64
	}{
		{LogEnd{}, last.Index},
		{LogEnd{last.Term, last.Index - 1}, last.Index - 1},
		{LogEnd{last.Term, last.Index + 1}, last.Index},
		{LogEnd{last.Term + 1, last.Index - 1}, last.Index},
	} {
		left := log.crash()
		must(t, SaveDivergedElectionState(left, c.leader))
		if p, err := loadElectionState(left); err != nil || p.Last != c.want || p.LastTerm != last.Term || p.Term != last.Term {
			t.Errorf("leader at %+v: it promises %+v, %v", c.leader, p, err)
		}
	}
}

// Entries with equal index and term but different contents are detected. They arise when a rolled-back group reuses a
// term.
func TestCheckDivergence(t *testing.T) {
	open := func(log *memoryLog, lines ...string) *Group {
		g := openLone(t, loneConfig(log, &ledger{}))
		for _, line := range lines {
			propose(t, g, line)
		}
		return g
	}
	for _, c := range []struct {
		name             string
		follower, leader []string
		later            bool // the leader's entries after "one" have a later term
		sound            bool
	}{
		{"the same", []string{"one", "two"}, []string{"one", "two"}, false, true},
		{"the leader has more", []string{"one", "two"}, []string{"one", "two", "three"}, false, true},
		{"the leader has less", []string{"one", "two"}, []string{"one"}, false, false},
		{"another entry", []string{"one", "two"}, []string{"one", "TWO"}, false, false},
		{"another entry, and more", []string{"one", "two"}, []string{"one", "TWO", "three"}, false, false},
		{"another entry of a later term", []string{"one", "two"}, []string{"one", "TWO", "three"}, true, false},
		{"more of a later term", []string{"one"}, []string{"one", "two", "three"}, true, true},
	} {
		follower := open(newMemoryLog(), c.follower...)
		log := newMemoryLog()
		leader := open(log, c.leader...)
		if c.later {
			closeGroup(t, leader)
			log = newMemoryLog()
			leader = open(log, c.leader[0])
			closeGroup(t, leader)
			leader = open(log.crash(), c.leader[1:]...) // it stands for election again
		}
		own, err := follower.History.Extent(false)
		must(t, err)
		tail, err := leader.History.Tail(leader.Term(), own.Last)
		must(t, err)
		if err := follower.History.CheckDivergence(own, tail); (err == nil) != c.sound {
			t.Errorf("%s: %v", c.name, err)
		}
		if !c.sound {
			diverged(t, follower)
		}
	}
}

// The log as it was at Open is compared first, because entries received since then always match.
func TestExtentAtStart(t *testing.T) {
	log, machine := newMemoryLog(), &ledger{}
	g := openLone(t, loneConfig(log, machine))
	last := propose(t, g, "one")
	must(t, machine.Flush())
	closeGroup(t, g)
	g = openLone(t, loneConfig(log.crash(), machine.crash()))
	since := propose(t, g, "two")
	for atStart, want := range map[bool]Extent{
		true: {last.Index, last.Index, last.Term}, false: {since.Index, since.Index, since.Term},
	} {
		if e, err := g.History.Extent(atStart); err != nil || e != want {
			t.Errorf("at the start %v: %+v %v, want %+v", atStart, e, err, want)
		}
	}
}
