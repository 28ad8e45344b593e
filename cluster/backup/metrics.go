package backup

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/shard"
)

// metrics holds the backup metrics.
type metrics struct {
	written                                         *prometheus.CounterVec
	failures, damage                                prometheus.Counter
	holds                                           prometheus.Histogram
	last, restorable, interval                      *prometheus.Desc
	verified, verifyFailed, verifyInterval, overdue *prometheus.Desc
}

func newMetrics() metrics {
	gauge := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	return metrics{
		written: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_backup_written_bytes_total", Help: "Bytes of bases and of log that this node wrote to archives.",
		}, []string{"kind"}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "vertebra_backup_failures_total", Help: "Backups that failed while this node led the control group.",
		}),
		damage: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "vertebra_backup_damage_total", Help: "Times this node found missing or corrupt objects in the newest backup.",
		}),
		holds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "vertebra_backup_hold_seconds",
			Help:    "Time for all shard leaders to pause for a cut. Write acknowledgements wait about as long.",
			Buckets: prometheus.ExponentialBucketsRange(0.001, shard.MaxHold.Seconds(), 8),
		}),
		last: gauge("vertebra_backup_last_timestamp_seconds", "Time of the last successful backup; 0 before the first."),
		restorable: gauge("vertebra_backup_restorable_timestamp_seconds",
			"Newest time that can be restored from the schedule's archive. Only the control group's leader reports it."),
		interval: gauge("vertebra_backup_interval_seconds", "Time between scheduled backups; absent without a schedule."),
		verified: gauge("vertebra_backup_verified_timestamp_seconds",
			"Time of the last successful verification and trial restore; 0 before the first."),
		verifyFailed:   gauge("vertebra_backup_verify_failed", "1 if the last verification or trial restore failed."),
		verifyInterval: gauge("vertebra_backup_verify_interval_seconds", "Time between verifications; absent if disabled."),
		overdue: gauge("vertebra_backup_retention_overdue_seconds",
			"How long the archive has held data that should be deleted. Only the control group's leader reports it."),
	}
}

// Describe implements prometheus.Collector.
func (s *Service) Describe(to chan<- *prometheus.Desc) {
	m := &s.metrics
	m.written.Describe(to)
	for _, d := range []*prometheus.Desc{
		m.failures.Desc(), m.damage.Desc(), m.holds.Desc(), m.last, m.restorable, m.interval,
		m.verified, m.verifyFailed, m.verifyInterval, m.overdue,
	} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(to chan<- prometheus.Metric) {
	m := &s.metrics
	m.written.Collect(to)
	to <- m.failures
	to <- m.damage
	to <- m.holds
	gauge := func(d *prometheus.Desc, value float64) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
	p, err := s.plan()
	if err != nil {
		return // omit unknown values
	}
	seconds := func(t time.Time) float64 { return float64(max(0, t.UnixMilli())) / 1000 }
	gauge(m.last, seconds(cmp.Or(p.Last, &Outcome{}).Time))
	if p.Schedule == nil {
		return
	}
	gauge(m.interval, p.Schedule.Every.Seconds())
	if every := p.Schedule.VerifyInterval(); every > 0 {
		last, failed := cmp.Or(p.Verified, &Verification{}), 0.0
		if last.Error != "" {
			failed = 1
		}
		gauge(m.verifyInterval, every.Seconds())
		gauge(m.verified, seconds(last.Succeeded))
		gauge(m.verifyFailed, failed)
	}
	if progress, now := s.progress(), s.host.Clock.Now(); progress != nil {
		gauge(m.overdue, now.Sub(cmp.Or(progress.OverdueSince, now)).Seconds())
		if !progress.Restorable.IsZero() {
			gauge(m.restorable, seconds(progress.Restorable))
		}
	}
}
