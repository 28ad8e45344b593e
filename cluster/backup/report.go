package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// Report is the backup status that operators see.
type Report struct {
	// At is the cluster time of the report.
	At time.Time `json:"at"`
	Plan
	// Progress is nil while the leader of the control group is unreachable.
	Progress *Progress `json:"progress,omitempty"`
}

// Progress is the part of the status that only the leader of the control group has.
type Progress struct {
	// Restorable is the newest time that can be restored from the schedule's archive. It is zero until the leader has
	// checked the archive, and while the newest backup is damaged.
	Restorable time.Time `json:"restorable,omitzero"`
	// Problem is the error of the last attempt to ship or to advance the job.
	Problem string       `json:"problem,omitempty"`
	Job     *JobProgress `json:"job,omitempty"`
	// Risks describes conditions of the schedule's archive that need attention.
	Risks []string `json:"risks,omitempty"`
	// If set, OverdueSince is since when the archive has held data that retention should have deleted.
	OverdueSince time.Time `json:"overdueSince,omitzero"`
}

// JobProgress is the progress of a job.
type JobProgress struct {
	ID string `json:"id"`
	// Whole is the number of Shards whose chain has been written and read back.
	Whole  int `json:"whole"`
	Shards int `json:"shards"`
	// Bytes is the amount of shard state copied so far.
	Bytes uint64 `json:"bytes"`
}

// progress returns the status of this node's runs, or nil if it does not lead the control group.
func (s *Service) progress() *Progress {
	p, err := s.plan()
	if r := s.replicas()[0]; err != nil || r == nil || !r.Established() {
		return nil
	}
	standing := func(location string) (of Progress) {
		s.mu.Lock()
		r := s.runs[location]
		s.mu.Unlock()
		if r == nil {
			return of
		}
		return r.health.report()
	}
	var all Progress
	if p.Schedule != nil {
		all = standing(p.Schedule.Archive)
		all.Job = nil
	}
	if p.Job != nil {
		of := standing(p.Job.Archive)
		if all.Job = of.Job; of.Problem != "" {
			all.Problem = of.Problem
		}
	}
	return &all
}

// Report returns the backup status as this node knows it. It works without a quorum.
func (s *Service) Report(ctx context.Context) (r Report, err error) {
	if r.Plan, err = s.plan(); err != nil {
		return r, err
	}
	if leader := s.node.Table.ShardByID(0).Leader(); leader != "" && (r.Schedule != nil || r.Job != nil) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		a, _ := s.send(ctx, leader, request{Progress: true}) // on failure Progress stays nil
		r.Progress = a.Progress
	}
	r.At = s.node.Now()
	return r, nil
}

// CurrentReport is like Report, but its plan is linearizable, so it needs a quorum.
func (s *Service) CurrentReport(ctx context.Context) (Report, error) {
	if err := s.node.Table.AwaitControl(ctx); err != nil {
		return Report{}, err
	}
	return s.Report(ctx)
}

// maxLag is how far the schedule's archive may lag before the status shows a risk.
const maxLag = time.Minute

// Describe adds the age of the last backup, and any problems with the schedule, to a cluster status.
func (r Report) Describe(status *placement.Status) {
	status.Backups = &placement.Backups{}
	if r.Last != nil {
		status.Backups.Last = r.Last.Time
	}
	if r.Schedule == nil {
		return
	}
	for _, text := range r.Risks() {
		status.AddProblems(placement.Problem{Severity: placement.Risk, Text: text})
	}
	text := ""
	if r.Failed != nil && r.Failed.Archive == r.Schedule.Archive {
		text = fmt.Sprintf("backup %s has failed: %s", r.Failed.ID, r.Failed.Error)
	}
	if p := r.Progress; p != nil {
		status.Backups.Restorable = p.Restorable
		switch behind := r.At.Sub(p.Restorable) > maxLag && r.At.Sub(r.Schedule.Since) > maxLag; {
		case slices.Contains(p.Risks, p.Problem): // already shown
		case behind && p.Problem != "" && p.Restorable.IsZero():
			text = "cannot write to the backup archive: " + p.Problem
		case behind && p.Problem != "":
			text = fmt.Sprintf("nothing is restorable since %s: %s", p.Restorable.UTC().Format(time.DateTime), p.Problem)
		case behind && !p.Restorable.IsZero() && r.Job != nil:
			text = fmt.Sprintf("nothing is restorable since %s, until backup %s is taken", p.Restorable.UTC().Format(time.DateTime), r.Job.ID)
		case behind && !p.Restorable.IsZero() && r.At.Sub(p.Restorable) > maxLag+archive.IdleCutEvery:
			text = fmt.Sprintf("nothing is restorable since %s: the archive is slow to answer", p.Restorable.UTC().Format(time.DateTime))
		}
	}
	if text != "" {
		status.AddProblems(placement.Problem{Severity: placement.Risk, Text: text})
	}
}

// Risks returns what an operator must know about the schedule's archive, apart from failed jobs and delays.
func (r Report) Risks() (risks []string) {
	if r.Schedule == nil {
		return nil
	}
	if v := r.Verified; v != nil && v.Error != "" {
		risks = append(risks, fmt.Sprintf("verification of backup %s failed: %s", v.Backup, v.Error))
	}
	if r.Progress == nil {
		return risks
	}
	limit, advice := maxOverdue, "see the log of the control group's leader"
	if r.Schedule.AppendOnly {
		limit, advice = maxOverdueAppendOnly, "run vertebra backup prune"
	}
	if since := r.Progress.OverdueSince; !since.IsZero() && r.At.Sub(since) > limit {
		risks = append(risks, fmt.Sprintf("the archive has held expired data since %s: %s", archive.Stamp(since), advice))
	}
	return append(risks, r.Progress.Risks...)
}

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
	if progress, now := s.progress(), s.node.Now(); progress != nil {
		gauge(m.overdue, now.Sub(cmp.Or(progress.OverdueSince, now)).Seconds())
		if !progress.Restorable.IsZero() {
			gauge(m.restorable, seconds(progress.Restorable))
		}
	}
}
