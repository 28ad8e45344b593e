package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/shard"
)

// backgroundMetrics reports the scheduler's accounts and the store's write stalls.
type backgroundMetrics struct {
	host                             *shard.Host
	charged, waited, backlog, pacing *prometheus.Desc
	stalls, stallTime                *prometheus.Desc
}

func newBackgroundMetrics(host *shard.Host) *backgroundMetrics {
	kind := []string{"kind"}
	return &backgroundMetrics{
		host: host,
		charged: prometheus.NewDesc("vertebra_background_charged_seconds_total",
			"CPU time, measured or estimated, that background work drew from its share while requests arrived.", kind, nil),
		waited: prometheus.NewDesc("vertebra_background_waited_seconds_total",
			"Time that background workers slept to give way to requests.", kind, nil),
		backlog: prometheus.NewDesc("vertebra_background_backlog_seconds",
			"CPU time by which background work is ahead of its share.", kind, nil),
		pacing: prometheus.NewDesc("vertebra_background_pacing",
			"1 while requests arrive and background work is limited to its share.", nil, nil),
		stalls: prometheus.NewDesc("vertebra_storage_write_stalls_total",
			"Times that the store stopped accepting writes until a flush or a compaction finished.", nil, nil),
		stallTime: prometheus.NewDesc("vertebra_storage_write_stall_seconds_total",
			"Time for which the store did not accept writes, including a stall in progress.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (m *backgroundMetrics) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.charged, m.waited, m.backlog, m.pacing, m.stalls, m.stallTime} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (m *backgroundMetrics) Collect(to chan<- prometheus.Metric) {
	for _, u := range m.host.Workers.Scheduler.Usage() {
		to <- prometheus.MustNewConstMetric(m.charged, prometheus.CounterValue, u.Charged.Seconds(), u.Kind.String())
		to <- prometheus.MustNewConstMetric(m.waited, prometheus.CounterValue, u.Waited.Seconds(), u.Kind.String())
		to <- prometheus.MustNewConstMetric(m.backlog, prometheus.GaugeValue, u.Backlog.Seconds(), u.Kind.String())
	}
	pacing := 0.0
	if m.host.Workers.Scheduler.Pacing() {
		pacing = 1
	}
	to <- prometheus.MustNewConstMetric(m.pacing, prometheus.GaugeValue, pacing)
	to <- prometheus.MustNewConstMetric(m.stalls, prometheus.CounterValue, float64(m.host.Store.Stalls()))
	to <- prometheus.MustNewConstMetric(m.stallTime, prometheus.CounterValue, m.host.Store.StallTime().Seconds())
}
