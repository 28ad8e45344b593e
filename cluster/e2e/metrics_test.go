package e2e

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/health"
)

// A series that came and went with the leadership would leave alerts without a value on most nodes.
func TestFollowersExportLeaderMetrics(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		for k, n := range StartCluster(t, 3) {
			registry := prometheus.NewRegistry()
			registry.MustRegister(n.Collector())
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			series := map[string]int{}
			for _, f := range families {
				series[f.GetName()] = len(f.GetMetric())
			}
			for name, want := range map[string]int{
				"vertebra_cluster_timer_overdue_seconds":        len(n.Table().Shards()),
				"vertebra_cluster_outbox_behind_seconds":        len(n.Table().Shards()),
				"vertebra_cluster_follower_lag_entries":         2 * len(n.Table().Shards()),
				"vertebra_cluster_watchdog_handovers_total":     len(health.Causes()),
				"vertebra_transport_rejected_connections_total": 3,
				"vertebra_transport_received_bytes_total":       2,
			} {
				if series[name] != want {
					t.Errorf("node %d: %d series of %s, want %d", k+1, series[name], name, want)
				}
			}
		}
	})
}

// metricsLabelled returns the names of a node's metrics that have a series with the given label.
func metricsLabelled(t *testing.T, n *cluster.Node, label, value string) (names []string) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(n.Collector())
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, series := range f.GetMetric() {
			for _, pair := range series.GetLabel() {
				if pair.GetName() == label && pair.GetValue() == value {
					names = append(names, f.GetName())
				}
			}
		}
	}
	return slices.Compact(names)
}

func TestSeriesOfAMergedShardAreDeleted(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, TwoShards)
		Populate(t, nodes[0], 20)
		Settle(t, nodes[0])
		for _, n := range nodes {
			if len(metricsLabelled(t, n, "shard", "2")) == 0 {
				t.Fatal("the shard has no series before the merge")
			}
		}
		survivor := Merge(t, nodes[0], 1, 2)
		Pause(t, 10*time.Second)
		for k, n := range nodes {
			if names := metricsLabelled(t, n, "shard", strconv.Itoa(int(3-survivor))); len(names) > 0 {
				t.Errorf("node %d still has %v for the shard that is gone", k+1, names)
			}
			names := metricsLabelled(t, n, "shard", strconv.Itoa(int(survivor)))
			if !slices.Contains(names, "vertebra_consensus_fsync_seconds") {
				t.Errorf("node %d has only %v for the surviving shard", k+1, names)
			}
		}
	})
}

func TestSeriesOfARemovedNodeAreDeleted(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 4, OneShard)
		Settle(t, nodes[0])
		before := metricsLabelled(t, nodes[0], "peer", "n4")
		CloseNode(t, nodes[3])
		Until(t, "it is removed", func() bool { return nodes[0].RemoveNode(t.Context(), "n4", true) == nil })
		Settle(t, nodes[0])
		if after := metricsLabelled(t, nodes[0], "peer", "n4"); len(before) == 0 || len(after) > 0 {
			t.Errorf("the node had %v, and still has %v", before, after)
		}
		if names := metricsLabelled(t, nodes[0], "peer", "n2"); !slices.Contains(names, "vertebra_cluster_detours_total") {
			t.Errorf("a remaining node has only %v", names)
		}
	})
}
