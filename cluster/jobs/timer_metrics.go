package jobs

import (
	"github.com/prometheus/client_golang/prometheus"
)

// timerMetrics holds a node's timer metrics.
type timerMetrics struct {
	lateness *prometheus.HistogramVec
	failed   *prometheus.CounterVec
	overdue  *prometheus.Desc
}

func newTimerMetrics() timerMetrics {
	return timerMetrics{
		lateness: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "vertebra_cluster_timer_lateness_seconds", Help: "Delay from a timer's due time to its completion, in cluster time.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2.5, 15),
		}, []string{"shard"}),
		failed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_cluster_timer_failures_total", Help: "Timer runs that failed and will be retried.",
		}, []string{"shard"}),
		overdue: prometheus.NewDesc("vertebra_cluster_timer_overdue_seconds",
			"How long the shard's oldest unfinished timer has been due; 0 on followers.", []string{"shard"}, nil),
	}
}
