package cluster_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// A deployment of one node grows to three while its node is down. All have the settings with which the first formed its
// cluster, and a join list that starts with the first.
func TestAddedNodesWaitForTheFirst(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		first := StartCluster(t, 1)[0]
		Update(t, first, "a", record.RequestID{}, Put("a", "ann", "leeds"))
		firstAddress := first.Control().Connections.Gossip.Address()
		CloseNode(t, first)

		added, waiting := make([]*cluster.Node, 2), make(chan string, 100)
		join := []string{firstAddress}
		var starting sync.WaitGroup
		for i, id := range []string{"n2", "n3"} {
			config, listening := NetworkConfig(t, t.TempDir(), id), make(chan struct{})
			config.Network.Expect, config.Network.Listen = 1, 0
			config.Network.OnWaiting = func(why string) { waiting <- why }
			config.Network.OnGossip = func(own string) {
				join = append(join, own)
				config.Network.Join = join
				close(listening)
			}
			starting.Go(func() {
				n, err := cluster.Start(t.Context(), config)
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(func() { _ = n.Close() })
				added[i] = n
			})
			<-listening
		}
		for explained, timeout := 0, time.After(time.Minute); explained < len(added); {
			select {
			case why := <-waiting:
				explained += strings.Count(why, firstAddress+", the first join address")
			case <-timeout:
				t.Fatal("the added nodes do not wait for the first")
			}
		}

		config := NetworkConfig(t, first.Config().Dir+"/..", "n1", ListenAt(t, first.Config().Network.PeerAddress), GossipAt(t, firstAddress))
		config.Network.Expect, config.Network.Join = 1, join
		StartNode(t, config)
		starting.Wait()
		if t.Failed() {
			return
		}
		for _, n := range added {
			AwaitReady(t, n)
			if body, _ := Get(t, n, "a", base.Freshness{}); body != "ann|leeds" {
				t.Errorf("%s reads %q", n.Config().NodeID, body)
			}
		}
	})
}

func TestSecondClusterIsReported(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		one, other := StartCluster(t, 1)[0], StartCluster(t, 1)[0]
		Until(t, "both know their cluster IDs", func() bool { return HasRegistered(one) && HasRegistered(other) })
		CloseNode(t, other)
		other = restart(t, other, func(*cluster.Config) {}, []*cluster.Node{one})
		for _, n := range []*cluster.Node{one, other} {
			awaitProblem(t, n, placement.Risk, "it runs a second cluster")
			registry := prometheus.NewRegistry()
			registry.MustRegister(n.Collector())
			families, err := registry.Gather()
			foreign := 0.0
			for _, f := range families {
				if f.GetName() == "vertebra_cluster_foreign_nodes" {
					foreign = f.Metric[0].GetGauge().GetValue()
				}
			}
			if foreign != 1 || err != nil {
				t.Errorf("the metric counts %v foreign nodes: %v", foreign, err)
			}
		}
	})
}
