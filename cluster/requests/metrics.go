package requests

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// readCounts counts a node's reads.
type readCounts struct {
	by                      *prometheus.CounterVec
	here, near, far, hedged prometheus.Counter
	views                   atomic.Uint64 // views opened locally
}

// newReadCounts creates the metrics without registering them.
func newReadCounts() readCounts {
	by := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "vertebra_cluster_readings_total",
		Help: "Reads by where they were served: on this node (here), in its data centre (near) or in another (far).",
	}, []string{"answered"})
	return readCounts{
		by: by, here: by.WithLabelValues("here"), near: by.WithLabelValues("near"), far: by.WithLabelValues("far"),
		hedged: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "vertebra_cluster_hedged_reads_total", Help: "Reads that were also sent to a second replica.",
		}),
	}
}

// Collectors returns the router's metrics for registration.
func (rt *Router) Collectors() []prometheus.Collector {
	return []prometheus.Collector{rt.counts.by, rt.counts.hedged}
}

// LocalViews returns the number of views that have been opened on local replicas.
func (rt *Router) LocalViews() uint64 { return rt.counts.views.Load() }

// countRemote counts a read served by another node.
func (rt *Router) countRemote(server string) {
	if rt.Host.CentreOfServer(server) == rt.Host.DataCentre {
		rt.counts.near.Inc()
		return
	}
	rt.counts.far.Inc()
}
