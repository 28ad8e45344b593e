package jobs

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Collector returns the collector for the jobs' metrics.
func (a *Supervisor) Collector() prometheus.Collector { return jobsCollector{a} }

type jobsCollector struct{ all *Supervisor }

func (c jobsCollector) collectors() []prometheus.Collector {
	o := &c.all.Outbox
	return []prometheus.Collector{o.latency, o.given, o.Queued, o.failures, c.all.timers.failed, c.all.timers.lateness, c.all.Backlogs}
}

// Describe implements prometheus.Collector.
func (c jobsCollector) Describe(to chan<- *prometheus.Desc) {
	for _, one := range c.collectors() {
		one.Describe(to)
	}
	to <- c.all.timers.overdue
	to <- c.all.Outbox.behind
}

// Collect implements prometheus.Collector. Followers report 0, so that series do not appear and disappear with
// leadership.
func (c jobsCollector) Collect(to chan<- prometheus.Metric) {
	for _, one := range c.collectors() {
		one.Collect(to)
	}
	for _, s := range c.all.Shards() {
		r := s.Local()
		if r == nil {
			continue
		}
		var overdue, behind time.Duration
		if r.Established() {
			j := Of(r)
			overdue, behind = time.Duration(j.timers.overdue.Load())*time.Microsecond, time.Duration(j.outbox.behind.Load())*time.Microsecond
		}
		id := strconv.Itoa(int(r.ID))
		to <- prometheus.MustNewConstMetric(c.all.timers.overdue, prometheus.GaugeValue, overdue.Seconds(), id)
		to <- prometheus.MustNewConstMetric(c.all.Outbox.behind, prometheus.GaugeValue, behind.Seconds(), id)
	}
}
