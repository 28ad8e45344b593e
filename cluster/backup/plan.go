package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Plan is the replicated record of requested backups and their results.
type Plan struct {
	// Schedule is nil if backups are taken only on request.
	Schedule *Schedule `json:"schedule,omitempty"`
	// Job is the backup in progress. There is at most one.
	Job *Job `json:"job,omitempty"`
	// Last is the last backup that succeeded, and Failed a later one that did not.
	Last   *Outcome `json:"last,omitempty"`
	Failed *Outcome `json:"failed,omitempty"`
	// Verified is the result of the schedule's last verification.
	Verified *Verification `json:"verified,omitempty"`
}

func (p Plan) schedules(location string) bool {
	return p.Schedule != nil && p.Schedule.Archive == location
}

func (p Plan) appendOnly(location string) bool { return p.schedules(location) && p.Schedule.AppendOnly }

// Verification is the result of reading the newest backup in full and restoring one of its shards.
type Verification struct {
	Time   time.Time `json:"time"`
	Backup string    `json:"backup"`
	Shard  uint16    `json:"shard"`
	Error  string    `json:"error,omitempty"`
	// Succeeded is the time of the last verification without an error.
	Succeeded time.Time `json:"succeeded,omitzero"`
}

// Schedule makes a cluster ship its logs to an archive continuously, take and verify backups there, and delete old
// ones.
type Schedule struct {
	Archive string `json:"archive"`
	// Every is the time between backups, and Keep how far back a restore must be possible.
	Every time.Duration `json:"every"`
	Keep  time.Duration `json:"keep"`
	// Rate is the Job.Rate of scheduled backups.
	Rate int64 `json:"rate,omitempty"`
	// Since is when the schedule was last set.
	Since time.Time `json:"since,omitzero"`
	// VerifyEvery is the time between verifications. Zero means one day, and a negative value disables them.
	VerifyEvery time.Duration `json:"verifyEvery,omitempty"`
	// If AppendOnly is set, nodes never delete from the archive, and an operator prunes it from elsewhere.
	AppendOnly bool `json:"appendOnly,omitempty"`
}

// VerifyInterval returns the time between verifications, or 0 if they are disabled.
func (s Schedule) VerifyInterval() time.Duration { return max(0, cmp.Or(s.VerifyEvery, 24*time.Hour)) }

// Job is a request for one backup.
type Job struct {
	// ID becomes the backup's ID.
	ID      string `json:"id,omitempty"`
	Archive string `json:"archive"`
	// If Full is set, every shard gets a new base.
	Full bool `json:"full,omitempty"`
	// If set, Rate limits the bytes per second at which each node uploads bases.
	Rate int64 `json:"rate,omitempty"`
}

// Outcome is the result of a job.
type Outcome struct {
	ID      string `json:"id"`
	Archive string `json:"archive"`
	// Time is the time of the backup's cut, or of the failure.
	Time time.Time `json:"time"`
	// Kind, Bytes and Added are copied from the archive.Backup.
	Kind  string `json:"kind,omitempty"`
	Bytes int64  `json:"bytes,omitempty"`
	Added int64  `json:"added,omitempty"`
	Error string `json:"error,omitempty"`
}

// PlanKey returns the key of the Plan in the control group.
func PlanKey() record.Key {
	return record.Key{Subject: record.ControlPrefix + "backups", Table: record.Settings}
}

type getter interface {
	Get(record.Key) (record.Record, bool, error)
}

func readRecord[T any](v getter, key record.Key) (p T, version uint64, err error) {
	stored, found, err := v.Get(key)
	if found && err == nil {
		err = json.Unmarshal(stored.Body, &p)
	}
	return p, stored.Version, err
}

// plan reads the plan from the local replica, which may be stale.
func (s *Service) plan() (Plan, error) {
	r := s.router.ShardByID(0).Local()
	if r == nil || r.State.AppliedIndex() == 0 {
		return Plan{}, base.Retry(base.ErrUnavailable, time.Second)
	}
	view, err := r.State.View(r.State.AppliedIndex())
	if err != nil {
		return Plan{}, err
	}
	defer view.Close()
	p, _, err := readRecord[Plan](view, PlanKey())
	return p, err
}

// change updates the plan. It may call the function more than once.
func (s *Service) change(ctx context.Context, change func(*Plan) error) error {
	return updateRecord(ctx, s.router.Update, PlanKey(), change)
}

// updateFunc runs a transaction; see [requests.Router.Update].
type updateFunc func(context.Context, record.Subject, record.RequestID, base.TxnFunc) (base.TxnResult, error)

// updateRecord changes a JSON record of the control group. If the value stays the same, it is a linearizable read.
func updateRecord[T any](ctx context.Context, update updateFunc, key record.Key, change func(*T) error) error {
	_, err := update(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		value, version, err := readRecord[T](v, key)
		if err != nil {
			return m, err
		}
		before, err := json.Marshal(value)
		if err = cmp.Or(err, change(&value)); err != nil {
			return m, err
		}
		body, err := json.Marshal(value)
		if bytes.Equal(body, before) {
			return m, nil
		}
		m.Reads = []record.Read{{Key: key, Version: version}}
		m.Writes = []record.Write{{Key: key, Version: version + 1, Body: body}}
		return m, err
	})
	return err
}

func reject(format string, args ...any) error {
	return &base.RefusedError{Reason: fmt.Sprintf(format, args...)}
}

// admit validates the settings that jobs and schedules share, and normalises the location.
func (s *Service) admit(ctx context.Context, location *string, rate int64) (err error) {
	if !strings.Contains(*location, "://") && !filepath.IsAbs(*location) {
		return reject("the archive must be an absolute path, because each node has its own working directory")
	}
	if *location, err = objstore.Normalize(*location); err != nil {
		return reject("%v", err)
	}
	if rate != 0 && rate < minRate {
		return reject("the rate must be at least %d KiB per second", minRate>>10)
	}
	return s.router.AwaitControl(ctx)
}

// isInside reports whether a path, which need not exist, is a directory or lies below it.
func isInside(path, dir string) bool {
	outer, err := os.Stat(dir)
	for ; err == nil && filepath.IsAbs(path) && path != filepath.Dir(path); path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
		}
		if info, err := os.Stat(path); err == nil && os.SameFile(info, outer) {
			return true
		}
	}
	return false
}

// checkDirectory rejects an archive that would be lost with the node, and optionally one that does not exist. A hung
// mount delays it for probeTimeout at most, and is reported by the requests that follow.
func (s *Service) checkDirectory(location string, mustExist bool) error {
	if !filepath.IsAbs(location) {
		return nil
	}
	result := make(chan error, 1)
	go func() {
		volatile := volatileReason(location)
		switch _, err := os.Stat(location); {
		case volatile != "":
			result <- reject("%s is in %s: choose a place that outlives the node", location, volatile)
		case isInside(location, s.config.DataDir):
			result <- reject("the archive must be outside the node's data directory, or it would be lost with the node")
		case mustExist && errors.Is(err, fs.ErrNotExist):
			result <- reject("%s does not exist on %s: mount or create it first", location, nodeOf(s.host.Server))
		default:
			result <- nil
		}
	}()
	select {
	case err := <-result:
		return err
	case <-s.clock.After(probeTimeout):
		return nil
	}
}

const (
	// minRate lets a node write a part within minutes.
	minRate = 64 << 10
	// minEvery is the shortest time between scheduled backups.
	minEvery = time.Minute
)

// Create requests a backup and returns the job with its ID. Report shows its progress and result. Create returns a
// *base.RefusedError if no backup can be taken.
func (s *Service) Create(ctx context.Context, job Job) (Job, error) {
	if err := s.admit(ctx, &job.Archive, job.Rate); err != nil {
		return job, err
	}
	if p, _ := s.plan(); !p.schedules(job.Archive) { // a schedule that was accepted keeps working
		if err := s.checkDirectory(job.Archive, false); err != nil {
			return job, err
		}
	}
	job.ID = archive.NewID(s.host.Clock.Now())
	return job, s.change(ctx, func(p *Plan) error {
		if p.Job != nil && p.Job.ID != job.ID {
			return reject("backup %s is being taken: wait for it, or cancel it", p.Job.ID)
		}
		p.Job = &job
		return nil
	})
}

// Cancel cancels the backup in progress and returns its ID.
func (s *Service) Cancel(ctx context.Context) (id string, err error) {
	location, appendOnly := "", false
	err = s.change(ctx, func(p *Plan) error {
		if p.Job == nil {
			return reject("no backup is being taken")
		}
		id, location, appendOnly = p.Job.ID, p.Job.Archive, p.appendOnly(p.Job.Archive)
		p.Job, p.Failed = nil, &Outcome{ID: id, Archive: p.Job.Archive, Time: s.host.Clock.Now(), Error: "it was cancelled"}
		return nil
	})
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if at, err := s.open(ctx, location); err == nil && !appendOnly {
		_ = at.EndJob(ctx, id) // otherwise it is pruned later
	}
	return id, nil
}

// SetSchedule replaces the cluster's schedule, or ends it if to is nil. It rejects a new archive unless every live node
// can reach it.
func (s *Service) SetSchedule(ctx context.Context, to *Schedule) error {
	if to != nil {
		if to.Every < minEvery || to.Keep <= 0 || to.VerifyEvery > 0 && to.VerifyEvery < minEvery {
			return reject("backups and verifications must be %v apart at least, and the retention period must be positive", minEvery)
		}
		if err := s.admit(ctx, &to.Archive, to.Rate); err != nil {
			return err
		}
		to.Since = s.host.Clock.Now()
		p, err := s.plan()
		if err == nil && !p.schedules(to.Archive) { // the settings of a full or unreachable archive can still be changed
			err = s.tryArchive(ctx, *to)
		}
		if err != nil {
			return err
		}
	}
	return s.change(ctx, func(p *Plan) error {
		if to == nil || !p.schedules(to.Archive) || to.VerifyInterval() == 0 {
			p.Verified = nil
		}
		p.Schedule = to
		return nil
	})
}

// tryArchive checks that the cluster can use an archive for a new schedule.
func (s *Service) tryArchive(ctx context.Context, to Schedule) error {
	if err := s.checkDirectory(to.Archive, true); err != nil {
		return err
	}
	at, err := s.open(ctx, to.Archive)
	if err != nil {
		return err
	}
	probing, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	trial := archive.NewID(to.Since)
	err = s.probeAll(probing, at, trial)
	if !to.AppendOnly {
		ending, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = at.EndJob(ending, trial) // otherwise it is pruned later
	}
	if err == nil {
		if _, failed := s.owner.checkOwner(probing, at, false); errors.Is(failed, errForeign) {
			err = failed
		}
	}
	if err != nil {
		return reject("%v", err)
	}
	_, err = s.owner.updateOwnership(ctx, func(o *ownership) {
		if o.Archive == to.Archive { // the operator may have emptied it on purpose
			o.Archive, o.Cluster = "", ""
		}
	})
	return err
}

// CountExpired returns how many of the cluster's backups a schedule would delete as soon as it is set.
func (s *Service) CountExpired(ctx context.Context, under Schedule) (int, error) {
	if err := s.admit(ctx, &under.Archive, 0); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	at, err := s.open(ctx, under.Archive)
	if err != nil {
		return 0, err
	}
	count, err := at.CountExpired(ctx, s.host.Clock.Now().Add(-under.Keep))
	if err != nil {
		return 0, reject("cannot list the archive: %v", err)
	}
	return count, nil
}
