package consensus

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowTerm is a log that blocks the write of one term until it is released.
type slowTerm struct {
	*memoryLog
	term  atomic.Uint32
	until chan struct{}
}

func (l *slowTerm) SetStable(key string, value []byte) error {
	if key == stableRaftPrefix+raftCurrentTerm && uint32(value[0]) == l.term.Load() {
		<-l.until
	}
	return l.memoryLog.SetStable(key, value)
}

// beating is a Transport that exposes raft's heartbeat handler.
type beating struct {
	*raft.InmemTransport
	handler func(raft.RPC)
}

func (b *beating) SetHeartbeatHandler(handler func(raft.RPC)) { b.handler = handler }

// Node a accepts a heartbeat as a follower, but becomes a candidate and votes in a later term before raft handles it.
// If that rolled its term back, a would help the old leader commit entries that the new one lacks.
func TestDelayedHeartbeatDoesNotRollBackTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const old, next = 5, 6
		_, inner := raft.NewInmemTransport("a")
		voter, log := &beating{InmemTransport: inner}, &slowTerm{memoryLog: newMemoryLog(), until: make(chan struct{})}
		g, err := Open(Config{Group: 1, ServerID: "a", Address: "a", Log: log, Machine: &ledger{}, Transport: voter,
			Bootstrap: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}})
		must(t, err)
		defer closeGroup(t, g)
		address, asker := raft.NewInmemTransport("b")
		asker.Connect("a", inner)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: asker.EncodePeer("b", address)}
		beat := &raft.AppendEntriesRequest{RPCHeader: header, Term: old}
		must(t, asker.AppendEntries("a", "a", beat, &raft.AppendEntriesResponse{}))
		log.term.Store(old)

		var vote raft.RequestVoteResponse
		var voting sync.WaitGroup
		took := g.WhileFollowing(old, func() {
			for g.raft.State() != raft.Candidate {
				<-time.After(time.Millisecond)
			}
			voting.Go(func() {
				defer close(log.until)
				request := &raft.RequestVoteRequest{RPCHeader: header, Term: next, LastLogIndex: 9, LastLogTerm: old, LeadershipTransfer: true}
				must(t, asker.RequestVote("a", "a", request, &vote))
			})
			voter.handler(raft.RPC{Command: beat, RespChan: make(chan raft.RPCResponse, 1)})
		})
		voting.Wait()
		if term := g.Term(); !took || !vote.Granted || term != next {
			t.Errorf("a is in term %d; it voted in %d: %v; it took the heartbeat: %v", term, next, vote.Granted, took)
		}
	})
}
