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
			Name: "vertebra_cluster_timer_lateness_seconds", Help: "By how much later than due a timer was done, by the cluster's clock.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2.5, 15),
		}, []string{"shard"}),
		failed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_cluster_timer_failures_total", Help: "Timers whose rule failed and is to be tried again.",
		}, []string{"shard"}),
		overdue: prometheus.NewDesc("vertebra_cluster_timer_overdue_seconds",
			"For how long the earliest timer of a shard that this node leads has been due and not been done.", []string{"shard"}, nil),
	}
}
