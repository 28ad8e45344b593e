package cluster_test

import (
	"strings"
	"testing"
	"time"

	. "vertebra/cluster/clustertest"
	"vertebra/lab/simnet"
)

// One end of a cut link may give up its shards before the other has noticed the cut. The other must not receive them.
func TestNoPlannedTransferGoesToTheEndOfABrokenLink(t *testing.T) {
	for _, c := range []struct {
		name string
		// fail breaks something between n1 and n3, to which the leader n2 is then asked to hand over.
		fail    func(*Centres)
		refusal string
	}{
		{name: "up", fail: func(*Centres) {}},
		{name: "to a failed node", fail: func(c *Centres) { c.Isolate(0) }},
		{name: "cut", refusal: "n3 has a poor link to n1", fail: func(c *Centres) {
			c.Host(0).To(c.Host(2)).Degrade(simnet.Conditions{Cut: true})
		}},
	} {
		RunSimulated(t, c.name, func(t *testing.T) {
			centres := NewCentres(t, 3)
			nodes := StartCluster(t, 3, OneShard, centres.Configure)
			PinLeader(t, nodes, 1, "n2")
			planned := nodes[1].Control().Directory.Load().Placement.Version + 1
			c.fail(centres)
			Pause(t, time.Second)
			err := nodes[1].Table().ShardByID(1).LocalLeader().HandOver(t.Context(), nodes[2].Host().Server, planned)
			if c.refusal == "" {
				NoError(t, err)
			} else if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want %q", err, c.refusal)
			}
		})
	}
}
