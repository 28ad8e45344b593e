package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
)

// Two operators ask for each transfer at once, and their pin makes the planner ask for it too.
func TestSimultaneousTransfersAllSucceed(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		f := startFailingCentre(t, 3, 0)
		running, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop()
		for i, n := range f.nodes {
			clients.Go(func() {
				for j := 0; running.Err() == nil; j++ {
					if err := f.write(t.Context(), n, base.ShardID(1+j%2), fmt.Sprint("client", i)); err != nil {
						t.Errorf("a write through n%d: %v", i+1, err)
					}
					Find(t, n, FieldName, "nobody", 1)
					ThinkTime(t, 100*time.Millisecond)
				}
			})
		}
		for i := range testenv.Size(12, 100) {
			id, to := base.ShardID(i%3), f.nodes[(1+i/3)%3]
			var operators sync.WaitGroup
			for _, at := range f.nodes[i%2:][:2] {
				operators.Go(func() {
					err := at.TransferLeader(t.Context(), placement.ShardID(id), to.Config().NodeID)
					if leads := replicaOf(to, placement.ShardID(id)).Established(); err != nil || !leads {
						t.Errorf("transfer %d: the target leads: %v; %v", i, leads, err)
					}
				})
			}
			operators.Wait()
		}
	})
}

func TestTransferToAStoppedNodeChangesNothing(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard)
		Settle(t, nodes[0])
		CloseNode(t, nodes[2])
		Pause(t, 5*time.Second)
		err := nodes[0].TransferLeader(t.Context(), 1, "n3")
		pins := nodes[0].Control().Directory.Load().PinnedAt(nodes[0].Now())
		if err == nil || !strings.Contains(err.Error(), "nothing was changed") || len(pins) > 0 {
			t.Errorf("got %v and the pins %v", err, pins)
		}
	})
}

func TestLeadersLeaveADistantCentreSoon(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		c := startSickCluster(t, 3)
		Pause(t, 20*time.Second) // the links are measured, and the planner may move the leaders again
		before, distant := Tenures(c.nodes), simnet.Conditions{Delay: 100 * time.Millisecond}
		for conditions, lasts := range map[simnet.Conditions]time.Duration{distant: 2 * time.Second, {Loss: 0.005}: 10 * time.Second} {
			restore := c.around(0, conditions)
			c.offer(lasts, 0)
			restore()
			Pause(t, 5*time.Second)
			if after := Tenures(c.nodes); !maps.Equal(after, before) {
				t.Fatalf("%+v for %v moved the leaders from %v to %v", conditions, lasts, before, after)
			}
		}
		defer c.around(0, distant)()
		Pause(t, 10*time.Second)
		for id := range before {
			if _, left := Tenures(c.nodes[1:])[id]; !left {
				t.Errorf("shard %d has no leader outside the distant data centre", id)
			}
		}
	})
}

// Both survivors have led before, when a majority with dc1 was 20 or 40 ms away. It is now 70 ms away.
func TestWritesArePipelinedAfterTheNearestVoterIsLost(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for _, leader := range []string{"n1", "n2"} {
		RunSimulated(t, leader+" leads", func(t *testing.T) {
			f := startFailingCentre(t, 3, 0)
			for _, node := range []string{"n2", "n3", leader} {
				PinLeader(t, f.nodes, 1, node)
				NoError(t, f.write(t.Context(), f.nodes[0], 1, node))
			}
			Pause(t, time.Second)
			survivors := f.fail(leader == "n2")
			Pause(t, time.Second)
			at := survivors[0]
			if !replicaOf(at, 1).Established() { // each shard has its own election
				at = survivors[1]
			}
			took := make([]time.Duration, 60)
			var clients sync.WaitGroup
			for i := range took {
				clients.Go(func() {
					began := time.Now()
					if err := f.write(t.Context(), at, 1, fmt.Sprint("w", i, "-")); err != nil {
						t.Error(err)
					}
					took[i] = time.Since(began)
				})
				Pause(t, 15*time.Millisecond)
			}
			clients.Wait()
			slices.Sort(took)
			if median := took[len(took)/2]; median > RoundTrip(1, 2)+5*time.Millisecond {
				t.Errorf("the median write takes %v, and a round trip %v", median, RoundTrip(1, 2))
			}
		})
	}
}
