package jobs

import (
	"github.com/prometheus/client_golang/prometheus"
)

// outboxMetrics holds a node's outbox metrics.
type outboxMetrics struct {
	latency                 prometheus.Histogram
	given, Queued, failures prometheus.Counter
	behind                  *prometheus.Desc
}

func newOutboxMetrics() outboxMetrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return outboxMetrics{
		latency: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "vertebra_cluster_event_delivery_seconds", Help: "From an event's cause to when its targets have it, or it waits for them.",
			// Four buckets per doubling are enough to distinguish 250 ms from 500 ms.
			Buckets: prometheus.ExponentialBucketsRange(0.001, 32, 61),
		}),
		given:    counter("vertebra_cluster_deliveries_total", "Deliveries that their targets took at once."),
		Queued:   counter("vertebra_cluster_deliveries_queued_total", "Deliveries that were left to wait for their targets."),
		failures: counter("vertebra_cluster_outbox_failures_total", "Rounds of an outbox that failed and were done again."),
		behind: prometheus.NewDesc("vertebra_cluster_outbox_behind_seconds",
			"For how long the earliest event of a shard that this node leads has not been delivered.", []string{"shard"}, nil),
	}
}
