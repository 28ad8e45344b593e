package control

import "github.com/prometheus/client_golang/prometheus"

// Collectors returns the metrics about the cluster version, unsteady peers and other clusters.
func Collectors(g *Control) []prometheus.Collector {
	gauge := func(name, help string, value func() int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	return []prometheus.Collector{
		g.Monitor.watch,
		gauge("vertebra_cluster_version", "Cluster version, which determines the formats that may be stored.", g.Directory.Version),
		gauge("vertebra_cluster_version_holders", "Nodes that hold the cluster version until the operator finalises the upgrade.",
			func() int { return len(g.Versions.holders(g.Directory.Load())) }),
		gauge("vertebra_cluster_foreign_nodes", "Nodes of another cluster that this node has met in the last minute.", func() int {
			if g.Connections.Gossip == nil {
				return 0
			}
			return len(g.Connections.Gossip.ForeignNodes())
		}),
	}
}
