package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/placement"
)

// Report is the backup status that operators see.
type Report struct {
	// At is the cluster time of the report.
	At time.Time `json:"at"`
	Plan
	// Progress is nil while the leader of the control group is unreachable.
	Progress *Progress `json:"progress,omitempty"`
	// ErasureRisks describes erasures that a restore has not applied yet, or would not apply.
	ErasureRisks []string `json:"erasureRisks,omitempty"`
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
	progressOf := func(location string) (of Progress) {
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
		all = progressOf(p.Schedule.Archive)
		all.Job = nil
	}
	if p.Job != nil {
		of := progressOf(p.Job.Archive)
		all.Job = of.Job
		if of.Problem != "" {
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
	erasures, err := s.erasureState()
	if err != nil {
		return r, err
	}
	r.ErasureRisks = erasures.risks()
	if leader := s.router.ShardByID(0).Leader(); leader != "" && (r.Schedule != nil || r.Job != nil) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		resp, _ := s.send(ctx, leader, request{Progress: true}) // on failure Progress stays nil
		r.Progress = resp.Progress
	}
	r.At = s.host.Clock.Now()
	return r, nil
}

// CurrentReport is like Report, but its plan is linearizable, so it needs a quorum.
func (s *Service) CurrentReport(ctx context.Context) (Report, error) {
	if err := s.router.AwaitControl(ctx); err != nil {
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
	for _, text := range r.ErasureRisks {
		status.AddProblems(risk(placement.KindErasure, text))
	}
	if r.Schedule == nil {
		return
	}
	status.AddProblems(r.archiveProblems()...)
	text := ""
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
	switch {
	case text != "": // it also explains a failed backup
		status.AddProblems(risk(placement.KindBackupBehind, text))
	case r.Failed != nil && r.Failed.Archive == r.Schedule.Archive:
		text = fmt.Sprintf("backup %s has failed: %s", r.Failed.ID, r.Failed.Error)
		status.AddProblems(risk(placement.KindBackupFailed, text))
	}
}

func risk(kind placement.Kind, text string) placement.Problem {
	return placement.Problem{Severity: placement.Risk, Kind: kind, Text: text}
}

// Risks returns what an operator must know about the schedule's archive, apart from failed jobs and delays.
func (r Report) Risks() (risks []string) {
	for _, p := range r.archiveProblems() {
		risks = append(risks, p.Text)
	}
	return risks
}

// archiveProblems returns the results of [Report.Risks] with their kinds.
func (r Report) archiveProblems() (risks []placement.Problem) {
	if r.Schedule == nil {
		return nil
	}
	if v := r.Verified; v != nil && v.Error != "" {
		text := fmt.Sprintf("verification of backup %s failed: %s", v.Backup, v.Error)
		risks = append(risks, risk(placement.KindBackupVerification, text))
	}
	if r.Progress == nil {
		return risks
	}
	limit, advice := maxOverdue, "see the log of the control group's leader"
	if r.Schedule.AppendOnly {
		limit, advice = maxOverdueAppendOnly, "run vertebra backup prune"
	}
	if since := r.Progress.OverdueSince; !since.IsZero() && r.At.Sub(since) > limit {
		text := fmt.Sprintf("the archive has held expired data since %s: %s", archive.Stamp(since), advice)
		risks = append(risks, risk(placement.KindBackupNotPruned, text))
	}
	for _, text := range r.Progress.Risks {
		risks = append(risks, risk(placement.KindBackupArchive, text))
	}
	return risks
}
