package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/control"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Plan is what operators have asked for, and what came of it.
type Plan struct {
	// Schedule is nil where backups are taken only when asked for.
	Schedule *Schedule `json:"schedule,omitempty"`
	// Job is the backup that is being taken. There is one at a time.
	Job *Job `json:"job,omitempty"`
	// Last is the last backup that succeeded, and Failed a later one that did not.
	Last   *Outcome `json:"last,omitempty"`
	Failed *Outcome `json:"failed,omitempty"`
}

// Schedule has a cluster ship its logs to an archive all the time, take backups there, and delete old ones.
type Schedule struct {
	Archive string `json:"archive"`
	// Every is the time between backups, and Keep how far back a restore must be possible.
	Every time.Duration `json:"every"`
	Keep  time.Duration `json:"keep"`
	// Rate is that of its jobs.
	Rate int64 `json:"rate,omitempty"`
	// Since is when it was set.
	Since time.Time `json:"since,omitzero"`
}

// Job is one backup to be taken.
type Job struct {
	// ID becomes the backup's.
	ID      string `json:"id,omitempty"`
	Archive string `json:"archive"`
	// Full: every shard gets a new base.
	Full bool `json:"full,omitempty"`
	// Rate bounds the bytes a second that a node writes of bases; 0 leaves that to the node's throttle.
	Rate int64 `json:"rate,omitempty"`
}

// Outcome is what came of a job.
type Outcome struct {
	ID      string `json:"id"`
	Archive string `json:"archive"`
	// Time is the moment of the backup, or when the job failed.
	Time time.Time `json:"time"`
	// Kind, Bytes and Added are those of archive.Backup.
	Kind  string `json:"kind,omitempty"`
	Bytes int64  `json:"bytes,omitempty"`
	Added int64  `json:"added,omitempty"`
	Error string `json:"error,omitempty"`
}

// PlanKey is the record of the plan.
func PlanKey() record.Key {
	return record.Key{Subject: record.ControlPrefix + "backups", Table: record.Settings}
}

type getter interface {
	Get(record.Key) (record.Record, bool, error)
}

func readPlan(v getter) (p Plan, version uint64, err error) {
	stored, found, err := v.Get(PlanKey())
	if found && err == nil {
		err = json.Unmarshal(stored.Body, &p)
	}
	return p, stored.Version, err
}

// plan is the plan as far as it is applied on this node. It needs no other.
func (s *Service) plan() (Plan, error) {
	r := s.node.Numbered(0).Held.Load()
	if r == nil || r.State.AppliedIndex() == 0 {
		return Plan{}, shard.Retry(shard.ErrUnavailable, time.Second)
	}
	view, err := r.State.View(r.State.AppliedIndex())
	if err != nil {
		return Plan{}, err
	}
	defer view.Close()
	p, _, err := readPlan(view)
	return p, err
}

// change changes the plan. The function may be called more than once.
func (s *Service) change(ctx context.Context, change func(*Plan) error) error {
	key := PlanKey()
	_, err := s.node.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		p, version, err := readPlan(v)
		if err != nil {
			return m, err
		}
		if err := change(&p); err != nil {
			return m, err
		}
		body, err := json.Marshal(p)
		m.Reads = []record.Read{{Key: key, Version: version}}
		m.Writes = []record.Write{{Key: key, Version: version + 1, Body: body}}
		return m, err
	})
	return err
}

func refuse(format string, args ...any) error {
	return &control.RefusedError{Reason: fmt.Sprintf(format, args...)}
}

// admit checks what jobs and schedules share, and gives the archive its one form.
func (s *Service) admit(ctx context.Context, location *string, rate int64) (err error) {
	if !strings.Contains(*location, "://") && !filepath.IsAbs(*location) {
		return refuse("the folder of an archive is named from the root: each node has a working directory of its own")
	}
	if *location, err = archive.Normalize(*location); err != nil {
		return refuse("%v", err)
	}
	if rate != 0 && rate < minRate {
		return refuse("a rate is %d KiB a second at least", minRate>>10)
	}
	if err := s.node.AwaitControl(ctx); err != nil {
		return err
	}
	if e := s.node.Directory.Load(); e.Version < shard.VersionBackups {
		for _, n := range s.members() {
			if known, said := e.Knows[n.ID]; said && known < shard.VersionBackups {
				return refuse("%s runs a build that takes no part in backups: upgrade it first", n.ID)
			}
		}
		return refuse("not all nodes have said that their builds take part in backups: upgrade them, or wait a moment if the cluster has just started")
	}
	return nil
}

const (
	// minRate lets a node write a part within minutes.
	minRate = 64 << 10
	// minEvery is the shortest time between scheduled backups.
	minEvery = time.Minute
)

// Create asks for a backup and returns the job, which has its id. Report says what becomes of it. A *control.RefusedError says
// why none can be taken.
func (s *Service) Create(ctx context.Context, job Job) (Job, error) {
	if err := s.admit(ctx, &job.Archive, job.Rate); err != nil {
		return job, err
	}
	job.ID = archive.NewID(s.node.Now())
	return job, s.change(ctx, func(p *Plan) error {
		if p.Job != nil && p.Job.ID != job.ID {
			return refuse("backup %s is being taken: wait for it, or cancel it", p.Job.ID)
		}
		p.Job = &job
		return nil
	})
}

// Cancel gives up the backup that is being taken, and returns its id.
func (s *Service) Cancel(ctx context.Context) (id string, err error) {
	location := ""
	err = s.change(ctx, func(p *Plan) error {
		if p.Job == nil {
			return refuse("no backup is being taken")
		}
		id, location = p.Job.ID, p.Job.Archive
		p.Job, p.Failed = nil, &Outcome{ID: id, Archive: p.Job.Archive, Time: s.node.Now(), Error: "it was cancelled"}
		return nil
	})
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	if at, err := s.open(ctx, location); err == nil {
		_ = at.EndJob(ctx, id) // or else the next job removes it
	}
	return id, nil
}

// SetSchedule sets the cluster's schedule, or with nil ends it. It is refused unless all nodes that are up reach the archive.
func (s *Service) SetSchedule(ctx context.Context, to *Schedule) error {
	if to != nil {
		if to.Every < minEvery || to.Keep <= 0 {
			return refuse("backups are %v apart at least, and are kept for some time", minEvery)
		}
		if err := s.admit(ctx, &to.Archive, to.Rate); err != nil {
			return err
		}
		to.Since = s.node.Now()
		at, err := s.open(ctx, to.Archive)
		if err != nil {
			return err
		}
		trial := archive.NewID(to.Since)
		err = s.probeAll(ctx, at, trial)
		_ = at.EndJob(ctx, trial) // or else the next job removes it
		if err != nil {
			return refuse("%v", err)
		}
	}
	return s.change(ctx, func(p *Plan) error {
		p.Schedule = to
		return nil
	})
}
