package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// Report is all that an operator is shown of backups.
type Report struct {
	// At is when it was made, in cluster time.
	At time.Time `json:"at"`
	Plan
	// Progress is nil while the leader of the control group does not answer.
	Progress *Progress `json:"progress,omitempty"`
}

// Progress is what only the leader of the control group knows.
type Progress struct {
	// Restorable is the newest moment that the schedule's archive has; zero where that is not known.
	Restorable time.Time `json:"restorable,omitzero"`
	// Problem is why shipping or the job did not get on at the last try.
	Problem string       `json:"problem,omitempty"`
	Job     *JobProgress `json:"job,omitempty"`
}

// JobProgress is how far a job is.
type JobProgress struct {
	ID string `json:"id"`
	// Whole of Shards have their base.
	Whole  int `json:"whole"`
	Shards int `json:"shards"`
	// Bytes is how much of their state was copied.
	Bytes uint64 `json:"bytes"`
}

// progress is how the runs of this node stand; nil where it does not lead the control group.
func (s *Service) progress() *Progress {
	p, err := s.plan()
	if r := s.replicas()[0]; err != nil || r.Replica == nil || !r.Established() {
		return nil
	}
	standing := func(location string) (of Progress) {
		s.mu.Lock()
		r := s.runs[location]
		s.mu.Unlock()
		if r == nil {
			return of
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.standing
	}
	var all Progress
	if p.Schedule != nil {
		of := standing(p.Schedule.Archive)
		all.Restorable, all.Problem = of.Restorable, of.Problem
	}
	if p.Job != nil {
		of := standing(p.Job.Archive)
		if all.Job = of.Job; of.Problem != "" {
			all.Problem = of.Problem
		}
	}
	return &all
}

// Report says how backups stand, as far as this node knows. It needs no majority.
func (s *Service) Report(ctx context.Context) (r Report, err error) {
	if r.Plan, err = s.plan(); err != nil {
		return r, err
	}
	if leader := s.node.Numbered(0).Leader(); leader != "" && (r.Schedule != nil || r.Job != nil) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		a, _ := s.ask(ctx, leader, request{Progress: true}) // the report says that it is silent
		r.Progress = a.Progress
	}
	r.At = s.node.Now()
	return r, nil
}

// lagMost is how far the archive of a schedule may be behind before the status says so.
const lagMost = time.Minute

// Describe adds to the status of a cluster how old its last backup is, and what is wrong with its schedule.
func (r Report) Describe(status *placement.Status) {
	status.Backups = &placement.Backups{}
	if r.Last != nil {
		status.Backups.Last = r.Last.Time
	}
	if r.Schedule == nil {
		return
	}
	text := ""
	if r.Failed != nil && r.Failed.Archive == r.Schedule.Archive {
		text = fmt.Sprintf("backup %s has failed: %s", r.Failed.ID, r.Failed.Error)
	}
	if p := r.Progress; p != nil {
		status.Backups.Restorable = p.Restorable
		switch behind := r.At.Sub(p.Restorable) > lagMost && r.At.Sub(r.Schedule.Since) > lagMost; {
		case behind && p.Problem != "" && p.Restorable.IsZero():
			text = "the archive of backups is not written: " + p.Problem
		case behind && p.Problem != "":
			text = fmt.Sprintf("nothing is restorable since %s: %s", p.Restorable.UTC().Format(time.DateTime), p.Problem)
		case behind && !p.Restorable.IsZero() && r.Job != nil:
			text = fmt.Sprintf("nothing is restorable since %s, until backup %s is taken", p.Restorable.UTC().Format(time.DateTime), r.Job.ID)
		case behind && !p.Restorable.IsZero() && r.At.Sub(p.Restorable) > lagMost+archive.IdleCutEvery: // a new leader knows only the last cut that was written
			text = fmt.Sprintf("nothing is restorable since %s: the archive is slow to answer", p.Restorable.UTC().Format(time.DateTime))
		}
	}
	if text != "" {
		status.Notice(placement.Problem{Severity: placement.Risk, Text: text})
	}
}

// meters are the metrics of backups.
type meters struct {
	written                    *prometheus.CounterVec
	failures                   prometheus.Counter
	holds                      prometheus.Histogram
	last, restorable, interval *prometheus.Desc
}

func newMeters() meters {
	return meters{
		written: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_backup_written_bytes_total", Help: "Bytes that this node has written to archives, of bases and of the log.",
		}, []string{"kind"}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "vertebra_backup_failures_total", Help: "Backups that were given up while this node led the control group.",
		}),
		holds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "vertebra_backup_hold_seconds", Help: "How long this node waited for all leaders to hold for a cut. Acknowledgements wait about as long.",
			Buckets: prometheus.ExponentialBucketsRange(0.001, shard.HoldMost.Seconds(), 8),
		}),
		last: prometheus.NewDesc("vertebra_backup_last_timestamp_seconds", "The moment of the cluster's last good backup; 0 before the first.", nil, nil),
		restorable: prometheus.NewDesc("vertebra_backup_restorable_timestamp_seconds",
			"The newest moment that the archive of the schedule has. Only the leader of the control group has it.", nil, nil),
		interval: prometheus.NewDesc("vertebra_backup_interval_seconds", "The time between scheduled backups; absent without a schedule.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (s *Service) Describe(to chan<- *prometheus.Desc) {
	m := &s.meters
	m.written.Describe(to)
	for _, d := range []*prometheus.Desc{m.failures.Desc(), m.holds.Desc(), m.last, m.restorable, m.interval} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(to chan<- prometheus.Metric) {
	m := &s.meters
	m.written.Collect(to)
	to <- m.failures
	to <- m.holds
	gauge := func(d *prometheus.Desc, value float64) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
	p, err := s.plan()
	if err != nil {
		return // what cannot be told is left out
	}
	last := int64(0)
	if p.Last != nil {
		last = p.Last.Time.UnixMilli()
	}
	gauge(m.last, float64(last)/1000)
	if p.Schedule != nil {
		gauge(m.interval, p.Schedule.Every.Seconds())
	}
	if progress := s.progress(); progress != nil && !progress.Restorable.IsZero() {
		gauge(m.restorable, float64(progress.Restorable.UnixMilli())/1000)
	}
}
