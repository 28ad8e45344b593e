package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/faultpoint"
	"vertebra/consensus/pacing"
)

// The schedule's archive is maintained by three loops, each on its own goroutine so that none delays shipping or the
// others: monitorLoop, verifyLoop and pruneLoop.

const (
	// checkPaces is the time between the monitor's checks, and trustPaces how long a successful one stays valid.
	checkPaces = 45
	trustPaces = 4 * checkPaces
	// prunePaces is the longest time between two surveys of the archive.
	prunePaces = 3600
	// verifySoon limits the wait for a schedule's first verification, and for the one after a failure.
	verifySoon = time.Hour
	// maxOverdue is how long deletions may be overdue before the status shows a risk. An append-only archive gets
	// longer, so that a daily `backup prune` is enough.
	maxOverdue           = 6 * time.Hour
	maxOverdueAppendOnly = 48 * time.Hour
)

// The CPU cost of processing one archived byte, relative to that of copying one byte of a shard.
const (
	readBackCost = 0.125
	restoreCost  = 3
)

// paced returns a view of the archive whose reads yield to foreground work.
func (s *Service) paced(at place, cost float64) archive.Cluster {
	return at.archive.WithPace(func(ctx context.Context, bytes int) error {
		return s.host.Workers.Scheduler.WaitBytes(ctx, background.Backup, int(cost*float64(bytes)), background.NoLimit)
	}).Cluster(at.ID)
}

// whileScheduled calls do once in each pace for as long as the run lives, if its archive is the schedule's.
func (r *run) whileScheduled(do func(context.Context, Plan)) {
	for r.service.wait(r.life, r.service.pace) {
		if p, err := r.service.plan(); err == nil && p.schedules(r.location) {
			do(r.life, p)
		}
	}
}

// monitorLoop keeps checking that the newest cut can be restored.
func (r *run) monitorLoop() {
	var monitor archive.Monitor
	var next time.Time
	r.whileScheduled(func(ctx context.Context, p Plan) {
		began := r.service.clock.Now()
		if !r.checkNow.Swap(false) && began.Before(next) {
			return
		}
		newest, _ := r.health.current()
		if len(newest.Cut.Shards) == 0 {
			r.health.setRisk(riskUnchecked, "")
			return
		}
		damage, err := monitor.Check(ctx, r.at.Cluster, newest)
		err = cmp.Or(err, r.reportDamage(ctx, newest.Backup.ID, damage))
		now := r.service.clock.Now()
		if latest, _ := r.health.current(); latest.Backup.ID != newest.Backup.ID {
			r.checkNow.Store(true) // the checked backup has been replaced, and may have expired
			return
		}
		if err != nil {
			r.health.update(func(h *health) {
				h.trustedUntil, h.risks[riskUnchecked] = now, "cannot check that the archive is restorable: "+err.Error()
			})
			next = now.Add(shipEvery * r.service.pace)
			return
		}
		next = now.Add(checkPaces * r.service.pace)
		r.health.setRisk(riskUnchecked, "")
		r.health.trust(newest.Backup.ID, now, trustPaces*r.service.pace+2*now.Sub(began))
		r.checkConflicts(ctx, p.Schedule.Since)
	})
}

// reportDamage makes the run replace damaged objects. If the backup's own object is gone too, the archive is probably
// unmounted, so it returns an error instead.
func (r *run) reportDamage(ctx context.Context, backup string, damage archive.Damage) error {
	if len(damage) == 0 {
		return nil
	}
	if _, err := r.at.Backup(ctx, backup); err != nil {
		return err
	}
	if r.health.addDamage(damage, r.service.clock.Now()) {
		r.service.metrics.damage.Inc()
		r.service.host.Log.Error("the archive has lost or corrupted an object; writing the data again",
			"archive", r.location, "error", damage.Err())
	}
	return nil
}

// checkConflicts shows a risk if another copy of the cluster has tried to write since the schedule was last set.
func (r *run) checkConflicts(ctx context.Context, since time.Time) {
	switch _, last, err := r.at.WriterConflictTimes(ctx); {
	case err != nil: // the next check tries again
	case last.Before(since):
		r.health.setRisk(riskConflict, "")
	default:
		r.health.setRisk(riskConflict, fmt.Sprintf("another copy of this cluster tried to write to the archive %s at %s; "+
			"stop the copy that is not live, then set the schedule again to clear this", r.location, archive.Stamp(last)))
	}
}

// verifyLoop periodically reads the newest cut in full and restores one of its shards.
func (r *run) verifyLoop() {
	r.whileScheduled(func(ctx context.Context, p Plan) {
		every, last := p.Schedule.VerifyInterval(), cmp.Or(p.Verified, &Verification{Time: p.Schedule.Since})
		if p.Verified == nil || last.Error != "" {
			every = min(every, verifySoon)
		}
		newest, damage := r.health.current()
		shards := newest.Cut.Shards
		if every == 0 || r.service.host.Clock.Now().Sub(last.Time) < every || p.Job != nil || len(shards) == 0 || len(damage) > 0 {
			return
		}
		// Shards take turns. A failed one is tried again, so that another shard's success cannot hide the failure.
		of := shards[max(0, slices.IndexFunc(shards, func(s archive.ShardCut) bool {
			return s.Shard > last.Shard || s.Shard == last.Shard && last.Error != ""
		}))]
		err := r.verify(ctx, newest, of)
		if now, _ := r.health.current(); ctx.Err() != nil || objstore.IsDamage(err) && now.Backup.ID != newest.Backup.ID {
			return // the backup may have expired meanwhile
		}
		result := Verification{Time: r.service.host.Clock.Now(), Backup: newest.Backup.ID, Shard: of.Shard, Succeeded: r.service.host.Clock.Now()}
		if err != nil {
			result.Error, result.Succeeded = err.Error(), last.Succeeded
			r.service.host.Log.Error("backup verification failed", "backup", result.Backup, "shard", of.Shard, "error", err)
		}
		if r.service.change(ctx, func(p *Plan) error { p.Verified = &result; return nil }) != nil {
			r.service.wait(ctx, retryAfter*r.service.pace)
		}
	})
}

func (r *run) verify(ctx context.Context, m archive.Moment, trial archive.ShardCut) error {
	damage, err := r.service.paced(r.at, readBackCost).ReadBack(ctx, m.Cut)
	if err = cmp.Or(err, r.reportDamage(ctx, m.Backup.ID, damage), damage.Err()); err != nil {
		return err
	}
	r.service.trial.Lock()
	defer r.service.trial.Unlock()
	contents, err := r.service.paced(r.at, restoreCost).Chain(trial.Chain).Contents(ctx)
	if err == nil {
		err = r.service.config.TrialRestore(ctx, contents, trial)
	}
	if err != nil {
		return fmt.Errorf("trial restore of shard %d: %w", trial.Shard, err)
	}
	return nil
}

// pruneLoop applies the retention period. It does not wait for a new backup, because a full archive has no space for
// one until old ones are deleted.
func (r *run) pruneLoop() {
	var schedule Schedule
	var next, expiry time.Time
	backoff := time.Duration(retryAfter)
	r.whileScheduled(func(ctx context.Context, p Plan) {
		since := r.service.host.Clock.Now().Add(-p.Schedule.Keep)
		changed := !p.Schedule.Since.Equal(schedule.Since) || p.Schedule.Keep != schedule.Keep
		expired := !expiry.IsZero() && !expiry.After(since)
		if !r.pruneNow.Swap(false) && !changed && !expired && r.service.clock.Now().Before(next) {
			return
		}
		schedule = *p.Schedule
		survey, err := r.survey(ctx, schedule, since)
		if err == nil && !schedule.AppendOnly {
			if err = r.prune(ctx, since, schedule.Keep); err == nil {
				survey, err = r.survey(ctx, schedule, since)
			}
		}
		if expiry = survey.Expiry; !expiry.After(since) {
			expiry = time.Time{}
		}
		risk, paces := "", time.Duration(prunePaces)
		if err == nil {
			backoff = retryAfter
		} else if ctx.Err() == nil {
			r.service.host.Log.Warn("cannot prune the archive; will retry", "archive", r.location, "error", err)
			paces, backoff = backoff, pacing.Double(backoff, 6*prunePaces) // each attempt may read a whole backup
			if errors.Is(err, objstore.ErrRejected) && len(survey.Expired) > 0 {
				risk = "cannot delete expired backups from the archive: " + err.Error() +
					"; allow the nodes to delete, or set --append-only and run vertebra backup prune elsewhere"
			}
		}
		r.health.setRisk(riskRetention, risk)
		next = r.service.clock.Now().Add(paces * r.service.pace)
	})
}

// survey looks for data that should have been deleted, and publishes since when that is so.
func (r *run) survey(ctx context.Context, schedule Schedule, since time.Time) (archive.Survey, error) {
	s, err := r.at.Survey(ctx, since)
	if err != nil {
		return s, err
	}
	overdue := r.service.host.Clock.Now()
	if len(s.Expired) > 0 && !s.Expiry.IsZero() && s.Expiry.Before(since) { // this survives a change of leader
		overdue = slices.MaxFunc([]time.Time{s.Expiry.Add(schedule.Keep), schedule.Since}, time.Time.Compare)
	}
	r.health.update(func(h *health) {
		if len(s.Expired)+len(s.Unused) == 0 {
			h.progress.OverdueSince = time.Time{}
		} else if len(s.Expired) > 0 || h.progress.OverdueSince.IsZero() {
			h.progress.OverdueSince = overdue
		}
	})
	return s, nil
}

// prune deletes the backups that expired at since, under the retention period keep, and all unused objects. With zero
// arguments it deletes no backup.
func (r *run) prune(ctx context.Context, since time.Time, keep time.Duration) error {
	guard := func(ctx context.Context) error {
		faultpoint.Reach(ctx, faultpoint.BackupPruning)
		if _, err := r.service.owner.checkOwner(ctx, r.at, false); err != nil || keep == 0 {
			return err
		}
		p, err := r.service.plan()
		if err == nil && (!p.schedules(r.location) || p.Schedule.Keep > keep || p.Schedule.AppendOnly) {
			return errors.New("the schedule has changed")
		}
		return err
	}
	pruned, err := r.service.paced(r.at, readBackCost).Prune(ctx, archive.Retention{Since: since, Pause: r.service.pace, Guard: guard})
	for _, id := range pruned.Backups {
		r.service.host.Log.Info("deleted an expired backup", "backup", id)
	}
	if warning := r.at.archive.VersioningWarning(); warning != "" && pruned.Bytes > 0 {
		r.service.host.Log.Warn(warning, "archive", r.location)
	}
	return err
}
