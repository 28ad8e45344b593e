package cluster_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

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
