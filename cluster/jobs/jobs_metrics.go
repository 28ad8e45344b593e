package jobs

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/shard"
)

// Collector returns the collector for the jobs' metrics.
func (a *Supervisor) Collector() prometheus.Collector {
	return jobsCollector{shards: a.Shards, timers: &a.timers, outbox: &a.Outbox, backlogs: a.Backlogs}
}

// jobsCollector exports the metrics that the loops update. It is immutable, and reads only atomic values.
type jobsCollector struct {
	shards   func() []*shard.Shard
	timers   *timerMetrics
	outbox   *outboxMetrics
	backlogs *Backlogs
}

func (c jobsCollector) collectors() []prometheus.Collector {
	o := c.outbox
	return []prometheus.Collector{o.latency, o.given, o.Queued, o.failures, c.timers.failed, c.timers.lateness, c.backlogs}
}

// Describe implements prometheus.Collector.
func (c jobsCollector) Describe(to chan<- *prometheus.Desc) {
	for _, one := range c.collectors() {
		one.Describe(to)
	}
	to <- c.timers.overdue
	to <- c.outbox.behind
	to <- c.outbox.letters
	to <- c.outbox.lag
	to <- collectionWaitMetric
}

// Collect implements prometheus.Collector. Followers report 0, so that series do not appear and disappear with
// leadership.
func (c jobsCollector) Collect(to chan<- prometheus.Metric) {
	for _, one := range c.collectors() {
		one.Collect(to)
	}
	c.outbox.collectSurveys(to, c.backlogs)
	collectWaitMetrics(to, c.shards())
	for _, s := range c.shards() {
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
		to <- prometheus.MustNewConstMetric(c.timers.overdue, prometheus.GaugeValue, overdue.Seconds(), id)
		to <- prometheus.MustNewConstMetric(c.outbox.behind, prometheus.GaugeValue, behind.Seconds(), id)
	}
}
