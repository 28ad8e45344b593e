package control

import "github.com/prometheus/client_golang/prometheus"

// Collectors returns the metrics about the cluster's ID and version, unsteady peers and other clusters.
func Collectors(g *Control) []prometheus.Collector {
	gauge := func(name, help string, value func() int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	return []prometheus.Collector{
		g.Monitor.watch, clusterInfo{&g.Directory},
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

var clusterInfoMetric = prometheus.NewDesc("vertebra_cluster_info",
	"Always 1. Its label is the cluster's ID, which is empty until the node knows it.", []string{"cluster_id"}, nil)

// clusterInfo exports the cluster's ID, by which an alert can tell two clusters apart.
type clusterInfo struct{ directory *Directory }

// Describe implements prometheus.Collector.
func (clusterInfo) Describe(to chan<- *prometheus.Desc) { to <- clusterInfoMetric }

// Collect implements prometheus.Collector.
func (c clusterInfo) Collect(to chan<- prometheus.Metric) {
	to <- prometheus.MustNewConstMetric(clusterInfoMetric, prometheus.GaugeValue, 1, c.directory.Load().clusterID)
}
