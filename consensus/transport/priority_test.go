package transport

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/lab/wan"
)

func TestTermQueriesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemoryNetwork()
		wide(net, wan.Conditions{Delay: 20 * time.Millisecond})
		a := echo(t, net, "a", nil)
		echo(t, net, "b", func(c *Config) {
			c.Term = func(group uint32) (uint64, bool) { return uint64(group) * 10, group != 13 }
		})
		if _, err := a.CurrentTerm(t.Context(), 1, "b@1", "b"); err != nil {
			t.Fatal(err)
		}
		before, start := a.Metrics(), time.Now()
		var wait sync.WaitGroup
		for g := uint32(1); g <= 100; g++ {
			for range 3 {
				wait.Go(func() {
					term, err := a.CurrentTerm(t.Context(), g, "b@1", "b")
					switch {
					case g == 13 && !errors.Is(err, ErrUnknownGroup):
						t.Errorf("group 13: %d, %v", term, err)
					case g != 13 && (err != nil || term != uint64(g)*10):
						t.Errorf("group %d: %d, %v", g, term, err)
					}
				})
			}
		}
		wait.Wait()
		after := a.Metrics()
		if rounds := after.TermRounds - before.TermRounds; rounds > 5 {
			t.Errorf("%d messages for 300 questions at once", rounds)
		}
		if took := time.Since(start); took > 85*time.Millisecond {
			t.Errorf("300 questions took %v at a round trip of 40ms", took)
		}
	})
}

// Queries that share a round each get their own groups' terms, in their own order.
func TestTermsOfSeveralGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemoryNetwork()
		wide(net, wan.Conditions{Delay: 20 * time.Millisecond})
		a := echo(t, net, "a", nil)
		echo(t, net, "b", func(c *Config) {
			c.Term = func(group uint32) (uint64, bool) { return uint64(group) * 10, group != 13 }
		})
		if _, err := a.CurrentTerm(t.Context(), 1, "b@1", "b"); err != nil { // supplies the address
			t.Fatal(err)
		}
		var wait sync.WaitGroup
		for g := uint32(20); g < 60; g++ {
			wait.Go(func() {
				terms, err := a.CurrentTerms(t.Context(), []uint32{g + 1, 13, g, 1}, "b@1")
				if want := []uint64{uint64(g+1) * 10, 0, uint64(g) * 10, 10}; err != nil || !slices.Equal(terms, want) {
					t.Errorf("group %d: %v, %v; want %v", g, terms, err, want)
				}
			})
		}
		wait.Wait()
	})
}

// A reported term must have been read after the call began.
func TestTermsAreLookedUpAfterTheQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemoryNetwork()
		wide(net, wan.Conditions{Delay: 10 * time.Millisecond})
		a := echo(t, net, "a", nil)
		var clock atomic.Uint64
		echo(t, net, "b", func(c *Config) {
			c.Limits.TermRounds = 1
			c.Term = func(uint32) (uint64, bool) { return clock.Load(), true }
		})
		var wait sync.WaitGroup
		for i := range 200 {
			wait.Go(func() {
				<-time.After(time.Duration(i) * time.Millisecond)
				asked := clock.Add(1)
				if term, err := a.CurrentTerm(t.Context(), 1, "b@1", "b"); err != nil || term < asked {
					t.Errorf("asked at %d, told %d, %v", asked, term, err)
				}
			})
		}
		wait.Wait()
	})
}

func TestVisibleIsCoalescedAndTheNewestWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b")
		defer c.close()
		c.overWAN(wan.Conditions{Delay: 5 * time.Millisecond}) // values queue up while connecting
		a, b := c.open("a"), c.open("b")
		for i := range uint64(10) {
			for g := range uint32(3) {
				if err := a.node.SendVisible("b@1", VisibleIndex{Group: g, Term: 2, Index: i}); err != nil {
					t.Fatal(err)
				}
			}
		}
		_ = a.node.SendVisible("b@1", VisibleIndex{Group: 1, Term: 1, Index: 99})
		await(t, "visible", func() bool { b.mu.Lock(); defer b.mu.Unlock(); return len(b.seen) >= 3 })
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, v := range b.seen {
			if v.Term != 2 || v.Index != 9 {
				t.Errorf("%+v came", v)
			}
		}
		if len(b.seen) != 3 {
			t.Errorf("%d came for 3 groups", len(b.seen))
		}
	})
}

func TestNudgeCommitsALoneWriteAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b", "c")
		defer c.close()
		c.overWAN(wan.Conditions{Delay: 5 * time.Millisecond}) // otherwise a later append may already carry the commit index
		c.tune = func(conf *raft.Config) { conf.CommitTimeout = 20 * time.Second }
		c.change = func(conf *Config) {
			self := conf.Self.Node
			conf.OnVisible = func(from raft.ServerID, seen []VisibleIndex) {
				for _, v := range seen {
					c.members[self].node.group(v.Group).Nudge(from, v)
				}
			}
		}
		c.start(1)
		leader := c.leader(1)
		c.connected(leader, 1)
		c.write(leader, 1, "one")
		others := c.others(leader.name)
		<-time.After(2 * time.Second)
		r := leader.rafts[1]
		v := VisibleIndex{Group: 1, Term: r.CurrentTerm(), Index: r.LastIndex(), PrevIndex: r.LastIndex(), PrevTerm: r.CurrentTerm()}
		for _, name := range others {
			if n := c.members[name].books[1].size(); n != 0 {
				t.Fatalf("%s has %d lines without a nudge", name, n)
			}
			_ = leader.node.SendVisible(peerOf(name).ServerID(), v)
		}
		start := time.Now()
		c.has(1, 1)
		if took := time.Since(start); took > 50*time.Millisecond {
			t.Errorf("the nudge took %v", took)
		}
		if c.members[others[0]].node.group(1).Nudge("z@1", v) {
			t.Error("a nudge by a stranger is taken")
		}
	})
}

// A nudge commits nothing on a follower that lacks the named entry or has a different one at that index.
func TestANudgeCommitsOnlyWhatItNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b")
		defer c.close()
		a, b := c.open("a"), c.open("b")
		r := c.join(b, 1, nil)
		await(t, "connection", func() bool { _, err := a.node.CurrentTerm(t.Context(), 1, "b@1", "b"); return err == nil })
		g, header := b.node.group(1), sender{[]byte("a@1"), []byte("a")}.header(uint64(raft.ProtocolVersionMax))
		var entries []*raft.Log
		for i := range uint64(5) {
			entries = append(entries, &raft.Log{Index: i + 1, Term: 1})
		}
		g.deliver(raft.RPC{
			Command:  &raft.AppendEntriesRequest{RPCHeader: header, Term: 1, Entries: entries, LeaderCommitIndex: 2},
			RespChan: make(chan raft.RPCResponse, 1),
		})
		for _, step := range []struct {
			what      string
			v         VisibleIndex
			committed uint64
		}{
			{"of another term", VisibleIndex{Group: 1, Term: 2, Index: 5, PrevIndex: 5, PrevTerm: 2}, 2},
			{"that is not here", VisibleIndex{Group: 1, Term: 2, Index: 9, PrevIndex: 9, PrevTerm: 1}, 2},
			{"before the commit index", VisibleIndex{Group: 1, Term: 2, Index: 5, PrevIndex: 3, PrevTerm: 1}, 3},
			{"that is here", VisibleIndex{Group: 1, Term: 2, Index: 5, PrevIndex: 5, PrevTerm: 1}, 5},
			{"of a leader deposed", VisibleIndex{Group: 1, Term: 1, Index: 4, PrevIndex: 4, PrevTerm: 1}, 5},
		} {
			if !g.Nudge("a@1", step.v) {
				t.Errorf("an entry %s: not taken", step.what)
			}
			synctest.Wait()
			if got := r.CommitIndex(); got != step.committed {
				t.Errorf("an entry %s: committed %d, want %d", step.what, got, step.committed)
			}
		}
	})
}

// Lingering frames are sent when the linger expires or with other traffic, and an empty append does not overtake
// entries.
func TestIdleTrafficLingers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(Config{Timing: Timing{HeartbeatLinger: 20 * time.Millisecond}}.withDefaults())
		defer q.close(ErrClosed)
		push := func(id uint64, p priority) {
			if err := q.push(endFrame(beginFrame(nil, kindAppend, 1, id), 0), p); err != nil {
				t.Fatal(err)
			}
		}
		woken := func() bool {
			synctest.Wait()
			select {
			case <-q.wake:
				return true
			default:
				return false
			}
		}
		expect := func(want ...uint64) {
			t.Helper()
			var ids []uint64
			for _, f := range readAll(t, q.take(nil, func([]byte) {})) {
				ids = append(ids, f.id)
			}
			if !slices.Equal(ids, want) {
				t.Errorf("written %v, want %v", ids, want)
			}
		}
		for round := range 2 {
			push(1, lingering)
			<-time.After(19 * time.Millisecond)
			if woken() {
				t.Errorf("round %d: written at once", round)
			}
			<-time.After(time.Millisecond)
			if !woken() {
				t.Errorf("round %d: never written", round)
			}
			expect(1)
		}
		push(2, lingering)
		push(3, bulk)
		push(4, lingering)
		push(5, urgent|lingering)
		if !woken() {
			t.Error("entries waited")
		}
		expect(5, 2, 3, 4)
		<-time.After(20 * time.Millisecond)
		if woken() {
			t.Error("the writer is woken for nothing")
		}
	})
}

// Heartbeats in the current term get a response while raft's main loop is blocked, as on a stalled disk.
func TestHeartbeatsDoNotWaitForRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b")
		defer c.close()
		a, b := c.open("a"), c.open("b")
		g, err := b.node.Group(1)
		if err != nil {
			t.Fatal(err)
		}
		g.SetHeartbeatHandler(func(rpc raft.RPC) {
			rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		})
		b.node.config.WhileFollowing = inTerm5
		from, err := a.node.Group(1)
		if err != nil {
			t.Fatal(err)
		}
		var resp raft.AppendEntriesResponse
		start := time.Now()
		if err := from.AppendEntries("b@1", "b", &raft.AppendEntriesRequest{Term: 5}, &resp); err != nil || !resp.Success || string(resp.ID) != "b@1" {
			t.Errorf("heartbeat: %+v, %v", resp, err)
		}
		if took := time.Since(start); took > 20*time.Millisecond {
			t.Errorf("it took %v", took)
		}
		// A heartbeat from another term needs a disk write, so it waits for raft.
		late := make(chan error, 1)
		go func() { late <- from.AppendEntries("b@1", "b", &raft.AppendEntriesRequest{Term: 6}, &resp) }()
		rpc := <-g.Consumer()
		rpc.Respond(&raft.AppendEntriesResponse{Term: 6, Success: true}, nil)
		if err := <-late; err != nil || resp.Term != 6 {
			t.Errorf("heartbeat of a new term: %+v, %v", resp, err)
		}
		if len(a.matched) != 0 {
			t.Errorf("heartbeats count as %v", a.matched)
		}
	})
}

func inTerm5(_ uint32, term uint64, do func()) bool {
	if term == 5 {
		do()
	}
	return term == 5
}

func TestHeartbeatsOfManyGroupsTravelTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b")
		defer c.close()
		a, b := c.open("a"), c.open("b")
		b.node.config.WhileFollowing = inTerm5
		var wait sync.WaitGroup
		for i := range uint32(50) {
			from, _ := a.node.Group(i)
			if i != 7 {
				to, _ := b.node.Group(i)
				to.SetHeartbeatHandler(func(rpc raft.RPC) {
					rpc.Respond(&raft.AppendEntriesResponse{Term: 5, LastLog: uint64(i), Success: true}, nil)
				})
			}
			wait.Go(func() {
				var resp raft.AppendEntriesResponse
				err := from.AppendEntries("b@1", "b", &raft.AppendEntriesRequest{Term: 5}, &resp)
				if i == 7 != errors.Is(err, ErrUnknownGroup) || i != 7 && resp.LastLog != uint64(i) {
					t.Errorf("group %d: %+v, %v", i, resp, err)
				}
			})
		}
		wait.Wait()
		if in := b.node.Metrics().FramesIn; in > 6 {
			t.Errorf("50 heartbeats took %d frames", in)
		}
	})
}
