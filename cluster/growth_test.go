package cluster

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// A deployment of one node grows to three while its node is down. All have the settings with which the first formed its
// cluster, and a join list that starts with the first.
func TestAddedNodesWaitForTheFirst(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := startCluster(t, 1)[0]
		decide(t, first, "a", record.RequestID{}, put("a", "ann", "leeds"))
		firstAddress := first.Connections.Gossip.Address()
		closeNode(t, first)

		added, waiting := make([]*Node, 2), make(chan string, 100)
		join := []string{firstAddress}
		var starting sync.WaitGroup
		for i, id := range []string{"n2", "n3"} {
			config, listening := networkConfig(t, t.TempDir(), id), make(chan struct{})
			config.Network.Expect, config.Network.Listen = 1, 0
			config.Network.OnWaiting = func(why string) { waiting <- why }
			config.Network.OnGossip = func(own string) {
				join = append(join, own)
				config.Network.Join = join
				close(listening)
			}
			starting.Go(func() {
				n, err := Start(t.Context(), config)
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

		config := networkConfig(t, first.config.Dir+"/..", "n1", at(t, first.config.Network.PeerAddress), gossipAt(t, firstAddress))
		config.Network.Expect, config.Network.Join = 1, join
		startNode(t, config)
		if starting.Wait(); t.Failed() {
			return
		}
		for _, n := range added {
			ready(t, n)
			if body, _ := get(t, n, "a", Freshness{}); body != "ann|leeds" {
				t.Errorf("%s reads %q", n.config.NodeID, body)
			}
		}
	})
}

func TestSecondClusterIsReported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		one, other := startCluster(t, 1)[0], startCluster(t, 1)[0]
		until(t, "both know their cluster IDs", func() bool { return hasRegistered(one) && hasRegistered(other) })
		closeNode(t, other)
		other = restart(t, other, func(*Config) {}, []*Node{one})
		for _, n := range []*Node{one, other} {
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
