package transport

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowTerms is a stable store that blocks writes of chosen terms until they are released.
type slowTerms struct {
	*raft.InmemStore

	mu   sync.Mutex
	hold map[uint64]chan struct{} // by term
}

func (s *slowTerms) SetUint64(key []byte, value uint64) error {
	s.mu.Lock()
	hold := s.hold[value]
	s.mu.Unlock()
	if string(key) == "CurrentTerm" && hold != nil {
		<-hold
	}
	return s.InmemStore.SetUint64(key, value)
}

// Candidate c receives the old leader's heartbeat while it is voting in a later term. If that rolled its term back, c
// would help the old leader commit entries that the new one lacks.
func TestHeartbeatDoesNotRollBackTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := newTestCluster(t, "a", "b", "c")
		defer cl.close()
		old, _ := cl.open("a").node.Group(1)
		next, _ := cl.open("b").node.Group(1)
		disk := &slowTerms{InmemStore: raft.NewInmemStore(), hold: map[uint64]chan struct{}{}}
		cl.stable = disk
		c := cl.join(cl.open("c"), 1, cl.servers())

		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
		beat := func() {
			_ = old.AppendEntries("c@1", "c", &raft.AppendEntriesRequest{RPCHeader: header, Term: 5}, &raft.AppendEntriesResponse{})
		}
		beat()
		await(t, "c to stand for election", func() bool { return c.State() == raft.Candidate })
		if term := c.CurrentTerm(); term != 5 {
			t.Fatalf("in term %d", term)
		}
		written := make(chan struct{})
		disk.mu.Lock()
		disk.hold[5] = written
		disk.mu.Unlock()
		var both sync.WaitGroup
		both.Go(beat)
		<-time.After(50 * time.Millisecond)
		var vote raft.RequestVoteResponse
		both.Go(func() {
			_ = next.RequestVote("c@1", "c", &raft.RequestVoteRequest{
				RPCHeader: header, Term: 6, LastLogIndex: 9, LastLogTerm: 5,
				LeadershipTransfer: true, // otherwise a node with a live leader does not vote
			}, &vote)
		})
		<-time.After(50 * time.Millisecond)
		close(written)
		both.Wait()
		if term := c.CurrentTerm(); !vote.Granted || term != 6 {
			t.Errorf("c is in term %d; it voted in 6: %v", term, vote.Granted)
		}
	})
}

// Groups with raft's heartbeat timing share one frame per tick, and ticks do not lengthen the gaps seen by a distant
// peer.
func TestHeartbeatsShareATick(t *testing.T) {
	const tick, linger, pause, groups, run = 125 * time.Millisecond, 20 * time.Millisecond, 60 * time.Millisecond, 8, 20 * time.Second
	for _, roundTrip := range []time.Duration{time.Millisecond, 70 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(Config{Timing: Timing{HeartbeatLinger: linger, HeartbeatTick: tick}}.withDefaults())
			defer q.close(ErrClosed)
			random := rand.New(rand.NewPCG(1, 1))
			beat := func(group uint32, after time.Duration) {
				time.AfterFunc(after+pause+time.Duration(random.Int64N(int64(pause))), func() { _ = q.beat(group, 1, 1, 1) })
			}
			var last [groups]time.Time
			for group := range uint32(groups) {
				last[group] = time.Now()
				beat(group, 0)
			}
			frames := 0
			for end := time.Now().Add(run); time.Now().Before(end); {
				<-q.wake
				for _, f := range readAll(t, q.take(nil, func([]byte) {})) {
					frames++
					for b := (body{rest: f.body}); len(b.rest) > 0; {
						group, _, _, _ := b.group(), b.uint(), b.uint(), b.uint()
						if gap := time.Since(last[group]); gap > roundTrip+2*pause+linger {
							t.Fatalf("round trip of %v: %v between two heartbeats", roundTrip, gap)
						}
						last[group] = time.Now()
						beat(group, roundTrip)
					}
				}
			}
			if ticks := int(run / tick); roundTrip == time.Millisecond && frames > ticks*11/10 {
				t.Errorf("%d frames in %d ticks", frames, ticks)
			}
		})
	}
}
