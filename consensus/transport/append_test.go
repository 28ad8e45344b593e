package transport

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/lab/wan"
)

// appendInParts sends ten entries in five parts to a peer that responds using the given function, and returns the
// result.
func appendInParts(t *testing.T, response func(part int, r *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error)) (resp raft.AppendEntriesResponse, matched uint64, err error) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b")
		defer c.close()
		c.change = func(conf *Config) { conf.Limits.PartBytes = 400 }
		a, b := c.open("a"), c.open("b")
		to, _ := b.node.Group(1)
		go func() {
			for part := 0; ; part++ {
				select {
				case rpc := <-to.Consumer():
					rpc.Respond(response(part, rpc.Command.(*raft.AppendEntriesRequest)))
				case <-to.closed:
					return
				}
			}
		}()
		from, _ := a.node.Group(1)
		request := &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 20, PrevLogTerm: 2, LeaderCommitIndex: 25}
		for i := range uint64(10) {
			request.Entries = append(request.Entries, &raft.Log{Index: 21 + i, Term: 3, Data: make([]byte, 100)})
		}
		err = from.AppendEntries("b@1", "b", request, &resp)
		matched = a.matchedBy("b", 1, 3)
	})
	return resp, matched, err
}

func TestAnAppendInPartsIsOneToRaft(t *testing.T) {
	prev, prevTerm := uint64(20), uint64(2)
	resp, matched, err := appendInParts(t, func(_ int, r *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
		if r.PrevLogEntry != prev || r.PrevLogTerm != prevTerm || len(r.Entries) != 2 || r.LeaderCommitIndex != min(25, prev+2) {
			t.Errorf("a part behind %d of term %d with %d entries commits %d", r.PrevLogEntry, r.PrevLogTerm, len(r.Entries), r.LeaderCommitIndex)
		}
		prev, prevTerm = prev+2, 3
		return &raft.AppendEntriesResponse{Term: 3, LastLog: prev, Success: true}, nil
	})
	if err != nil || !resp.Success || resp.LastLog != 30 || matched != 30 {
		t.Errorf("%+v, matched %d, %v", resp, matched, err)
	}
}

func TestAnAppendInPartsFailsAtTheFirstThatDoes(t *testing.T) {
	resp, matched, err := appendInParts(t, func(part int, _ *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
		return &raft.AppendEntriesResponse{Term: 3, LastLog: uint64(100 + part), Success: part < 2}, nil
	})
	if err != nil || resp.Success || resp.LastLog != 102 || matched != 24 {
		t.Errorf("%+v, matched %d, %v", resp, matched, err)
	}
	_, matched, err = appendInParts(t, func(part int, _ *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
		if part == 1 {
			return nil, errors.New("the disk is full")
		}
		return &raft.AppendEntriesResponse{Term: 3, Success: part == 0}, nil
	})
	if !errors.Is(err, ErrRemote) || matched != 22 {
		t.Errorf("matched %d, %v", matched, err)
	}
	// A response from another term never counts as a match.
	_, matched, err = appendInParts(t, func(int, *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
		return &raft.AppendEntriesResponse{Term: 4, Success: true}, nil
	})
	if err != nil || matched != 0 {
		t.Errorf("matched %d in another term, %v", matched, err)
	}
}

// Raft stops consuming futures after a rejection or a higher term, so the pipeline must close rather than block.
func TestAPipelineEndsWithARefusal(t *testing.T) {
	for _, resp := range []raft.AppendEntriesResponse{{Term: 3}, {Term: 4, Success: true}} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t, "a", "b")
			defer c.close()
			a, b := c.open("a"), c.open("b")
			to, _ := b.node.Group(1)
			go func() {
				for {
					select {
					case rpc := <-to.Consumer():
						rpc.Respond(&resp, nil)
					case <-to.closed:
						return
					}
				}
			}()
			from, _ := a.node.Group(1)
			p, err := from.AppendEntriesPipeline("b@1", "b")
			if err != nil {
				t.Fatal(err)
			}
			send := func() error {
				_, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 3, Entries: []*raft.Log{{Index: 1, Term: 3}}}, new(raft.AppendEntriesResponse))
				return err
			}
			if err := send(); err != nil {
				t.Fatal(err)
			}
			<-p.Consumer()
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				for send() == nil {
				}
			}()
			select {
			case <-ended:
			case <-time.After(time.Minute):
				t.Error("who sends more waits for ever")
			}
			_ = p.Close()
			<-ended
		})
	}
}

// A write sent during or just after a connection failure waits only for the next connection, not for raft's commit
// timeouts.
func TestALoneWriteOutlivesABrokenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b", "c")
		defer c.close()
		c.overWAN(wan.Conditions{Delay: 10 * time.Millisecond})
		c.tune = func(conf *raft.Config) { conf.CommitTimeout = 10 * time.Second }
		c.start(1)
		leader := c.leader(1)
		c.write(leader, 1, "before")
		others := c.others(leader.name)
		c.connected(leader, 1)
		_ = c.members[others[0]].rafts[1].Shutdown().Error() // so the other one is needed
		breakIt := func() {
			p, err := leader.node.peer(peerOf(others[1]).ServerID())
			if err != nil {
				t.Fatal(err)
			}
			p.current().close(ErrPeerLost)
		}
		for i := range 6 {
			start := time.Now()
			if i%2 == 0 { // before it is sent
				breakIt()
			}
			write := leader.rafts[1].Apply([]byte{byte(i)}, time.Second)
			if i%2 == 1 { // while the append or its response is in flight
				<-time.After(time.Duration(3+5*i) * time.Millisecond)
				breakIt()
			}
			if err := write.Error(); err != nil {
				t.Fatalf("write %d: %v", i, err)
			}
			if took := time.Since(start); took > 200*time.Millisecond {
				t.Errorf("write %d took %v", i, took)
			}
			<-time.After(time.Second)
		}
		c.has(1, 7, leader.name)
		if n := leader.rafts[1].CurrentTerm(); n > 3 {
			t.Errorf("in term %d", n)
		}
	})
}

// clusterWithoutC returns three nodes with a leader, where node c has not opened the group.
func clusterWithoutC(t *testing.T) (c *testCluster, leader *member) {
	t.Helper()
	c = newTestCluster(t, "a", "b", "c")
	for _, name := range c.names {
		c.open(name)
	}
	for _, name := range c.names[:2] {
		c.join(c.members[name], 1, c.servers())
	}
	return c, c.leader(1, "a", "b")
}

// hasAtOnce fails unless m applies the given number of lines within a second.
func hasAtOnce(t *testing.T, m *member, lines int) {
	t.Helper()
	start := time.Now()
	await(t, "the log", func() bool { return m.books[1].size() >= lines })
	if took := time.Since(start); took > time.Second {
		t.Errorf("it has the log after %v", took)
	}
}

// A starting node connects before it opens its groups. This must not trigger raft's backoff, which would stall a
// majority that needs the node.
func TestAGroupThatOpensLateGetsTheLogAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader := clusterWithoutC(t)
		defer c.close()
		for range 300 {
			c.write(leader, 1, "while c starts")
			<-time.After(20 * time.Millisecond)
		}
		c.join(c.members["c"], 1, c.servers())
		hasAtOnce(t, c.members["c"], 300)
	})
}

// Raft's first append to an absent follower ends at the index that the log had when it began. The later entries must not
// follow at one batch for each commit timeout.
func TestAFollowerOfAnIdleLeaderCatchesUpQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b", "c")
		defer c.close()
		c.tune = func(config *raft.Config) { config.CommitTimeout = 500 * time.Millisecond } // as on a node
		for _, name := range c.names {
			c.open(name)
		}
		for _, name := range c.names[:2] {
			c.join(c.members[name], 1, c.servers())
		}
		leader := c.leader(1, "a", "b")
		const missed = 2000
		<-time.After(time.Second)
		for range missed {
			c.write(leader, 1, "while c is away")
		}
		c.join(c.members["c"], 1, c.servers())
		start := time.Now()
		await(t, "the log", func() bool { return c.members["c"].books[1].size() >= missed })
		if took := time.Since(start); took > 4*time.Second {
			t.Errorf("it has the log after %v", took)
		}
	})
}

// hangingStable blocks writes while the disk semaphore is held.
type hangingStable struct {
	raft.StableStore
	disk chan struct{} // capacity 1
}

func (s hangingStable) SetUint64(key []byte, value uint64) error {
	s.disk <- struct{}{}
	defer func() { <-s.disk }()
	return s.StableStore.SetUint64(key, value)
}

// A stalled disk fills raft's inbox. Replication must resume as soon as the disk recovers, because a majority may need
// the node.
func TestReplicationResumesAfterDiskStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader := clusterWithoutC(t)
		defer c.close()
		stable := hangingStable{raft.NewInmemStore(), make(chan struct{}, 1)}
		c.stable = stable
		c.join(c.members["c"], 1, c.servers())
		stable.disk <- struct{}{} // before c can persist the leader's term
		r, sick := leader.rafts[1], c.members["c"]
		for range 350 {
			c.write(leader, 1, "while the disk hangs")
			v := VisibleIndex{Group: 1, Term: r.CurrentTerm(), Index: r.LastIndex(), PrevIndex: r.LastIndex(), PrevTerm: r.CurrentTerm()}
			sick.node.group(1).Nudge(leader.node.self, v)
			<-time.After(100 * time.Millisecond)
		}
		if has := sick.books[1].size(); has > 0 {
			t.Fatalf("c has %d lines", has)
		}
		<-stable.disk
		hasAtOnce(t, sick, 350)
	})
}

// Out-of-order responses reach raft in request order, and a failure closes the pipeline.
func TestPipelineKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b")
		defer c.close()
		a, b := c.open("a"), c.open("b")
		to, _ := b.node.Group(1)
		from, _ := a.node.Group(1)
		p, err := from.AppendEntriesPipeline("b@1", "b")
		if err != nil {
			t.Fatal(err)
		}
		for i := range uint64(5) {
			request := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: i + 1}
			if _, err := p.AppendEntries(request, &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
		}
		var waiting []raft.RPC
		for range 5 {
			waiting = append(waiting, <-to.Consumer())
		}
		for i := range 4 {
			waiting[3-i].Respond(&raft.AppendEntriesResponse{Term: 1, Success: true, LastLog: uint64(4 - i)}, nil)
			synctest.Wait()
		}
		for i := range uint64(4) {
			f := <-p.Consumer()
			if f.Error() != nil || f.Request().PrevLogEntry != i+1 || f.Response().LastLog != i+1 || time.Since(f.Start()) < 0 {
				t.Errorf("future %d is of %d: %+v, %v", i, f.Request().PrevLogEntry, f.Response(), f.Error())
			}
		}
		waiting[4].Respond(nil, errors.New("no"))
		synctest.Wait()
		select {
		case f := <-p.Consumer():
			t.Errorf("a failed future comes: %+v", f.Response())
		default:
		}
		if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1}, &raft.AppendEntriesResponse{}); !errors.Is(err, raft.ErrPipelineShutdown) {
			t.Errorf("after a failure: %v", err)
		}
	})
}
