package cluster_test

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/placement"
	"vertebra/storage"
)

// A node that stopped while erasing a replica serves its other shards while it finishes the erasure.
func TestAnInterruptedErasureDoesNotDelayTheStart(t *testing.T) {
	for name, assignedAgain := range map[string]bool{"the shard has left": false, "the shard returns meanwhile": true} {
		RunSimulated(t, name, func(t *testing.T) {
			layout := func(c *cluster.Config) { c.Shards, c.Voters = 2, 3 }
			nodes := StartCluster(t, 3, layout)
			Populate(t, nodes[0], 20)
			Settle(t, nodes[0])
			n, was := nodes[2], nodes[2].Config()
			NoError(t, cluster.SaveHolding(cluster.Replicas(n), 1, datadir.Holding{How: datadir.Erasing}))
			CloseNode(t, n)

			reached, proceed := make(chan struct{}), make(chan struct{})
			reach, release := sync.OnceFunc(func() { close(reached) }), sync.OnceFunc(func() { close(proceed) })
			config := NetworkConfig(t, filepath.Dir(was.Dir), was.NodeID, layout, ListenAt(t, was.Network.PeerAddress))
			config.OnFaultPoint = func(p faultpoint.Point) {
				if p != faultpoint.ReplicaErasing {
					return
				}
				reach()
				select {
				case <-proceed:
				case <-time.After(HangTimeout):
					t.Error("the node waits for the erasure")
				}
			}
			n = StartJoining(t, nodes[0], config)
			t.Cleanup(release) // before the node is closed
			<-reached
			Until(t, "it serves its other shard", func() bool { return n.Table().ShardByID(2).Serving() != nil })
			CheckAllPatients(t, []*cluster.Node{n}, 20)
			if replicaOf(n, 1) != nil {
				t.Fatal("the partly erased replica is open")
			}
			if !assignedAgain {
				release()
				Until(t, "the replica is erased", func() bool {
					list, err := cluster.Holdings(cluster.Replicas(n))
					return err == nil && list[1].How == "" && !n.Host().Store.Has(storage.ShardID(1))
				})
				return
			}
			RetryUntilLeader(t, func() error {
				_, err := nodes[0].MoveReplica(t.Context(), 1, "n3", "")
				return err
			})
			Until(t, "the planner adds the replica again", func() bool {
				status, err := nodes[0].Status(t.Context())
				return err == nil && slices.ContainsFunc(status.Moves, func(m placement.MoveStatus) bool {
					return m.Step.Kind == placement.AddLearner
				})
			})
			Pause(t, 2*time.Second) // its request waits for the erasure
			release()
			Settle(t, nodes[0])
			Until(t, "it serves the shard again", func() bool { return n.Table().ShardByID(1).Serving() != nil })
			// A background task that is late finds nothing to do.
			NoError(t, cluster.FinishErase(cluster.Replicas(n), t.Context(), 1))
			if replicaOf(n, 1) == nil {
				t.Fatal("the new replica was erased")
			}
			CompareAll(t, n)
		})
	}
}
