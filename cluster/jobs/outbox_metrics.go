package jobs

import (
	"github.com/prometheus/client_golang/prometheus"
)

// outboxMetrics holds a node's outbox metrics.
type outboxMetrics struct {
	latency                 prometheus.Histogram
	given, Queued, failures prometheus.Counter
	behind, letters, lag    *prometheus.Desc
}

func newOutboxMetrics() outboxMetrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return outboxMetrics{
		latency: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "vertebra_cluster_event_delivery_seconds", Help: "Time from writing an event until it is delivered or queued for retry.",
			// Four buckets per doubling are enough to distinguish 250 ms from 500 ms.
			Buckets: prometheus.ExponentialBucketsRange(0.001, 32, 61),
		}),
		given:    counter("vertebra_cluster_deliveries_total", "Deliveries that succeeded on the first attempt."),
		Queued:   counter("vertebra_cluster_deliveries_queued_total", "Deliveries that were queued for retry."),
		failures: counter("vertebra_cluster_outbox_failures_total", "Outbox rounds that failed and were retried."),
		letters: prometheus.NewDesc("vertebra_cluster_dead_letters",
			"Dead letters on the shards that this node leads, counted up to about 10,000 for each.", nil, nil),
		lag: prometheus.NewDesc("vertebra_cluster_delivery_lag_seconds",
			"Age of the oldest delivery that waits for a webhook or a retry, on the shards that this node leads.",
			[]string{"queue"}, nil),
		behind: prometheus.NewDesc("vertebra_cluster_outbox_behind_seconds",
			"Age of the shard's oldest undelivered event; 0 on followers.", []string{"shard"}, nil),
	}
}
