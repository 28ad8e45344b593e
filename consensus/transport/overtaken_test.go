package transport

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
	"vertebra/lab/wan"
)

// halting is a transport that can pause raft while it builds an append, between reading its last index and its commit
// index.
type halting struct {
	*Group
	halts func()
}

// EncodePeer implements raft.Transport.
func (h halting) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	if h.halts != nil {
		h.halts()
	}
	return h.Group.EncodePeer(id, address)
}

// A partitioned leader holds an unreplicated entry. The next leader's first append to it is empty but may have a commit
// index that covers that entry, which must not be applied.
func TestUncommittedEntryIsNotApplied(t *testing.T) {
	for range 40 {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t, "a", "b", "c")
			network := c.overWAN(wan.Conditions{Delay: time.Millisecond})
			s := newShards(c)
			defer s.end()
			s.fsync = time.Millisecond
			s.halts = func() { <-time.After(time.Duration(rand.IntN(4)/3) * 50 * time.Millisecond) }
			for _, name := range c.names {
				s.start(name, 1, c.servers())
			}
			old := s.leads(1, c.names...)
			s.propose(old, 1)
			rest := c.others(old)
			s.catchUp(1, old, rest...)
			network.Partition(wan.Drop, []string{old}, rest)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if _, err := s.at(old, 1).Propose(ctx, consensus.Proposal{Payload: []byte("x")}); err == nil {
				t.Error("without a majority something was committed")
			}
			leader := s.leads(1, rest...)
			network.Partition(wan.Intact, []string{old}, rest)
			s.catchUp(1, leader, old)
			if got := s.machines[replicaName{old, 1}].count; got != 1 {
				t.Errorf("%s has applied %d payloads, and one was committed", old, got)
			}
		})
	}
}
