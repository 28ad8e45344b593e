package cluster_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A node that was stopped during a merge stores the whole log at once, but has to copy the merged shard.
func TestVoterWithoutStateIsBehind(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, TwoShards)
		Populate(t, nodes[0], 20)
		Settle(t, nodes[0])
		CloseNode(t, nodes[2])
		merged := Merge(t, nodes[0], 1, 2)
		id := base.ShardID(merged)
		gate := &gatedDisk{FS: storage.OSFS(), shard: merged, arrived: make(chan struct{}), open: make(chan struct{})}
		nodes[2] = restart(t, nodes[2], func(c *cluster.Config) { c.Shards, c.FS = 2, gate }, nodes)
		release := sync.OnceFunc(func() { close(gate.open) })
		defer release()
		Until(t, "n3 needs a copy", replicaOf(nodes[2], merged).LacksState)

		starting, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := nodes[2].AwaitServing(starting); !errors.Is(err, base.ErrCatchingUp) {
			t.Errorf("the node's start ends with %v", err)
		}
		if s := CurrentStatus(t, nodes[0]); s.Healthy || s.CanStop("n2").CanStop {
			t.Errorf("the status relies on n3:\n%s%s", s.Text(), s.CanStop("n2").Text())
		}
		before := Tenures(nodes)[id]
		err := nodes[0].TransferLeader(t.Context(), merged, "n3")
		if err == nil || !strings.Contains(err.Error(), "stays pinned") || !strings.Contains(err.Error(), "has not caught up") {
			t.Errorf("a transfer to n3: %v", err)
		}
		if after := Tenures(nodes)[id]; after != before {
			t.Errorf("the leader changed from %v to %v", before, after)
		}

		r := replicaOf(nodes[2], merged)
		NoError(t, r.Group().Membership.TriggerElection(t.Context(), r.Server))
		Pause(t, time.Second)
		if after := Tenures(nodes[:2])[id]; after.Term < before.Term+2 {
			t.Fatalf("n3 did not win and hand over: the tenure was %v, and is %v", before, after)
		}
		for _, n := range nodes {
			Update(t, n, "s1", record.RequestID{}, Put("s1", "name1", "leeds"))
		}

		release()
		Until(t, "the pin takes effect", r.Established)
		Until(t, "n3 is ready", func() bool { return nodes[2].CheckReady() == nil })
		CheckAllPatients(t, nodes, 20)
	})
}
