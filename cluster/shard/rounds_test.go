package shard

import (
	"context"
	"testing"
	"testing/synctest"

	"vertebra/cluster/rpc"
)

// slowLeader responds to each round with the next visible index from a channel.
type slowLeader struct {
	Peers
	visible chan uint64
}

func (p slowLeader) Call(context.Context, string, byte, []byte) ([]byte, error) {
	return AppendVisibleReport(nil, VisibleReport{Verdict: rpc.StatusOK, Visible: <-p.visible}), nil
}

// The response to a round that was sent before a read began may lack a write that was acknowledged in between.
func TestAReaderJoinsOnlyAnUnsentRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, leader := NewHost(t.Context(), HostConfig{}), slowLeader{visible: make(chan uint64)}
		h.Peers = leader
		table := NewTable(h)
		table.InitRoutes(1)
		wanted := table.Shards()[1]
		first := h.rounds.join("leader", wanted)
		synctest.Wait()
		second := h.rounds.join("leader", wanted)
		synctest.Wait()
		if second == first {
			t.Error("a reader joined a round that had been sent")
		} else {
			leader.visible <- 1
		}
		leader.visible <- 1
		if err := second.await(t.Context()); err != nil || second.shards[1].Visible != 1 {
			t.Errorf("the second round returned %+v, %v", second.shards[1], err)
		}
	})
}
