package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// run is the work that the leader of the control group does for one archive. It starts from the archive's contents, and
// may be stopped at any time.
//
// One goroutine makes cuts, so that a slow archive leaves no second without one. Others maintain the archive
// (maintenance.go). The main goroutine claims the archive (ownership.go), and then in each step
//
//  1. ships the log and the cuts, if this is the schedule's archive (ship.go);
//  2. advances the job for this archive (job.go), or requests one if a backup is due.
type run struct {
	service  *Service
	location string
	life     context.Context // cancelled by stop
	stop     context.CancelFunc
	at       place // set once, before other goroutines start
	health   health
	// checkNow and pruneNow make the maintenance loops run early.
	checkNow, pruneNow atomic.Bool

	// The main goroutine owns the fields from here to mu.
	writer archive.WriteClaim
	// opened is set while the run has a valid claim and has read the archive, which it last did at openedAt.
	opened   bool
	openedAt time.Time
	once     struct{ cuts, maintenance, conflict bool }
	marked   time.Time // the Since of the schedule whose archive was last recorded in ownership
	// backup is the newest backup or nil, chains are its chains, and written is the last cut on them in the archive.
	backup         *archive.Backup
	chains         map[uint16]*chain
	written        archive.Cut
	journalObjects int       // the number that this run has written
	shipped        time.Time // when the log was last shipped
	lastSeen       time.Time // the time of the last backup that the run wrote or looked for
	job            *job
	// wasIdle is set once the plan has had no job, so that later jobs were not requested by an earlier leader.
	wasIdle bool

	mu sync.Mutex
	// cuts holds the unshipped cuts, oldest first, and always the last one. cutErr is why there is no later one.
	cuts   []timedCut
	cutErr error
	// keep is the index from which replicas must keep each shard's log.
	keep map[uint16]uint64
}

// timedCut is a cut and its start time on the machine's clock.
type timedCut struct {
	archive.Cut
	began time.Time
}

const (
	// shipEvery is the number of paces between shipments of the log.
	shipEvery = 3
	// maxCuts limits the cuts that wait for the archive. At the limit, every second one is dropped.
	maxCuts = 1024
	// parallelShards is the number of shards that are processed concurrently.
	parallelShards = 16
	// stepTimeout is the timeout of a step. The next step continues unfinished work.
	stepTimeout = 2 * time.Minute
	// retryAfter is the number of paces before failed scheduled work is retried.
	retryAfter = 60
)

func (r *run) loop() {
	for logged := ""; r.life.Err() == nil; {
		err := r.openAndStep()
		if problem := r.publish(err); problem != logged && r.life.Err() == nil {
			logged = problem
			if problem != "" {
				r.service.host.Log.Warn("backups cannot make progress; will retry", "archive", r.location, "error", problem)
			}
		}
		if r.job != nil && err == nil {
			r.service.wait(r.life, r.service.pace/4)
		} else {
			r.service.wait(r.life, r.service.pace)
		}
	}
}

func (r *run) openAndStep() error {
	ctx, cancel := context.WithTimeout(r.life, stepTimeout)
	defer cancel()
	p, err := r.service.plan()
	if err != nil {
		return err
	}
	if p.Job != nil && p.Job.Archive == r.location {
		r.follow(p.Job)
	} else {
		r.follow(nil)
	}
	// A deposed leader may finish its backup after this one has read the archive.
	if last := r.lastIn(p); !r.opened || last.After(r.lastSeen) {
		err := r.reopen(ctx, p)
		if r.opened = err == nil; !r.opened {
			r.openFailed(ctx, p, err)
			return err
		}
		r.lastSeen, r.openedAt = last, r.service.clock.Now()
	}
	if scheduled := p.schedules(r.location); scheduled && !p.Schedule.Since.Equal(r.marked) {
		if _, err := r.service.owner.updateOwnership(ctx, func(o *ownership) { o.Archive, o.Cluster = r.location, r.at.ID }); err != nil {
			return err
		}
		r.marked = p.Schedule.Since
	}
	err = r.step(ctx, p)
	r.opened = !mustReopen(err)
	return err
}

func mustReopen(err error) bool {
	return errors.Is(err, archive.ErrSuperseded) || errors.Is(err, errReplaced)
}

// lastIn returns the time of the plan's last backup if it is in the run's archive, or else zero.
func (r *run) lastIn(p Plan) time.Time {
	if p.Last == nil || p.Last.Archive != r.location {
		return time.Time{}
	}
	return p.Last.Time
}

// reopen claims the archive, and finds its newest backup and the ends of that backup's chains.
func (r *run) reopen(ctx context.Context, p Plan) (err error) {
	r.health.reset()
	if r.at.archive == nil {
		if r.at, err = r.service.open(ctx, r.location); err != nil {
			return err
		}
	}
	current, err := r.service.owner.checkOwner(ctx, r.at, p.schedules(r.location))
	if err != nil {
		return err
	}
	backup, err := r.at.NewestBackup(ctx)
	if err != nil {
		return err
	}
	var written archive.Cut
	var journalDamage error
	if backup != nil {
		if written, _, err = r.at.Around(ctx, *backup, time.Time{}); objstore.IsUnreadable(err) {
			written, journalDamage, err = backup.Cut, err, nil
		}
		if err == nil && current.Token != "" && current != r.writer {
			err = r.service.owner.checkNotBehind(ctx, r.at, current, written)
		}
		if err != nil {
			return err
		}
	}
	r.health.setRisk(riskOwnership, "")
	if !r.once.maintenance { // before the claim, for which a full archive has no space
		start := r.service.host.Background.Run
		r.once.maintenance = start(r.monitorLoop) && start(r.verifyLoop) && start(r.pruneLoop)
	}
	if err := r.claimArchive(ctx, current); err != nil {
		return err
	}
	if err := r.resume(ctx, backup, written, journalDamage); err != nil {
		return err
	}
	// An earlier cut would have informed the replicas that the archive needs none of their logs.
	r.once.cuts = r.once.cuts || r.service.host.Background.Run(func() { r.cutLoop(r.life) })
	return nil
}

// resume continues from the last cut of a backup, which may be nil.
func (r *run) resume(ctx context.Context, backup *archive.Backup, written archive.Cut, journalDamage error) error {
	ends, err := r.at.Resume(ctx, written)
	if err != nil {
		return err
	}
	r.backup, r.written, r.chains = backup, written, map[uint16]*chain{}
	for i, of := range written.Shards {
		of.EntryID, of.Journal = ends[i], archive.JournalRange{}
		r.chains[of.Shard] = &chain{ShardCut: of, ended: of.Index == 0}
	}
	if r.job != nil {
		r.job.prepared = time.Time{} // its tasks refer to the previous chains
	}
	now := r.service.clock.Now()
	if backup != nil {
		upTo := written.Time
		if written.Idle {
			upTo = time.Time{} // unknown until the next cut; an old time would look like a delay
		}
		r.health.wrote(archive.Moment{Backup: *backup, Cut: written}, upTo, now)
		if journalDamage != nil {
			r.health.addDamage(archive.Damage{archive.JournalDamage: journalDamage}, now)
		}
		r.checkNow.Store(true)
	}
	r.publishClaims()
	return nil
}

func (r *run) openFailed(ctx context.Context, p Plan, err error) {
	if errors.Is(err, errForeign) || errors.Is(err, errUnmarked) {
		r.health.setRisk(riskOwnership, err.Error())
	}
	if errors.Is(err, errForeign) {
		r.chains = nil // lets the replicas compact their logs
		r.once.conflict = r.once.conflict || r.at.PutConflict(ctx, r.service.host.Clock.Now()) == nil
	}
	if r.job != nil {
		r.failIfStuck(p, err)
	}
}

func (r *run) cutLoop(ctx context.Context) {
	var placed []archive.ShardCut // the shards last compared with the placement
	for ctx.Err() == nil {
		began, next := r.service.clock.Now(), r.service.clock.After(r.service.pace)
		r.mu.Lock()
		req := holdRequest{Archive: r.location, Keep: r.keep}
		r.mu.Unlock()
		cut, err := r.service.cutter.cut(ctx, req)
		if err == nil && !slices.EqualFunc(cut.Shards, placed, sameSlots) {
			if err = r.isPlaced(cut); err == nil {
				placed = cut.Shards
			}
		}
		r.mu.Lock()
		r.cutErr = err
		if err == nil {
			if len(r.cuts) >= maxCuts {
				for i := range maxCuts / 2 {
					r.cuts[i] = r.cuts[2*i]
				}
				r.cuts = r.cuts[:maxCuts/2]
			}
			r.cuts = append(r.cuts, timedCut{cut, began})
		}
		r.mu.Unlock()
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

func sameSlots(a, b archive.ShardCut) bool {
	return a.Shard == b.Shard && a.Low == b.Low && a.High == b.High
}

// isPlaced returns nil if the control group, as of a cut, lists the same shards as the cut. Just after a split it does
// not, and a cluster restored from that cut would not open the new shard.
func (r *run) isPlaced(cut archive.Cut) error {
	replica := r.service.replicas()[0]
	if replica == nil {
		return base.ErrNoReplica
	}
	view, err := replica.State.View(cut.Shards[0].Index)
	if err != nil {
		return err
	}
	defer view.Close()
	known, err := control.ReadState(view)
	if err == nil && !slices.EqualFunc(known.Placement.Shards, cut.Shards, func(a placement.Shard, b archive.ShardCut) bool {
		return sameSlots(archive.ShardCut{Shard: uint16(a.ID), Low: record.Slot(a.Low), High: record.Slot(a.High)}, b)
	}) {
		return errors.New("the control group does not know all shards yet")
	}
	return err
}

func (r *run) step(ctx context.Context, p Plan) (err error) {
	r.mu.Lock()
	cuts, cutErr := slices.Clone(r.cuts), r.cutErr
	r.mu.Unlock()
	_, damage := r.health.current()
	for _, c := range r.chains {
		c.ended = c.ended || damage[c.Chain] != nil
	}
	if len(cuts) > 0 && cuts[len(cuts)-1].began.Before(r.openedAt) {
		cuts = nil // the chains may be ahead of all of them
	}
	scheduled := p.schedules(r.location)
	ships := scheduled && r.backup != nil && len(cuts) > 0
	// The cuts before a job's final one belong to the previous backup.
	if now := r.service.clock.Now(); ships && (r.job != nil && r.job.ready || now.Sub(r.shipped) >= shipEvery*r.service.pace) {
		err = r.ship(ctx, cuts, damage[archive.JournalDamage] != nil)
		if mustReopen(err) {
			return err
		} else if err == nil || r.job != nil && errors.Is(err, errGap) {
			r.shipped = now
		}
	}
	if len(cuts) > 0 && (!ships || errors.Is(err, errGap)) {
		r.forget(cuts[len(cuts)-1].Time)
	}
	switch {
	case r.job != nil:
		failed := cutErr
		if len(cuts) > 0 {
			failed = cmp.Or(r.advance(ctx, p, cuts[len(cuts)-1]), cutErr)
		}
		r.failIfStuck(p, failed)
		if errors.Is(err, errGap) {
			return failed // the job closes the gap
		}
		return cmp.Or(failed, err)
	case scheduled && p.Job == nil && r.isDue(p):
		if _, err := r.service.Create(ctx, Job{Archive: r.location, Rate: p.Schedule.Rate}); err != nil {
			r.service.host.Log.Info("cannot start the scheduled backup yet", "error", err)
			return err
		}
	}
	return cmp.Or(err, cutErr)
}

// isDue reports whether the schedule needs a backup, because of its interval or because shipping cannot continue.
func (r *run) isDue(p Plan) bool {
	now := r.service.host.Clock.Now()
	if p.Failed != nil && p.Failed.Archive == r.location && now.Sub(p.Failed.Time) < retryAfter*r.service.pace {
		return false
	}
	return r.needsBase() || now.Sub(r.backup.Time) >= p.Schedule.Every
}

// needsBase reports whether shipping cannot continue without a new backup.
func (r *run) needsBase() bool {
	for _, c := range r.chains {
		if c.ended {
			return true
		}
	}
	return r.backup == nil
}

// each calls do for every shard, several at a time, even if some calls fail. It prefers to return an error that a retry
// cannot fix.
func each[T any](shards []T, do func(T) error) error {
	errs := make([]error, len(shards))
	var group errgroup.Group
	group.SetLimit(parallelShards)
	for i, of := range shards {
		group.Go(func() error { errs[i] = do(of); return nil })
	}
	_ = group.Wait() // the errors are in errs
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, errGap) || errors.As(err, new(permanentError)) }); i >= 0 {
		return errs[i]
	}
	return cmp.Or(errs...)
}

// forget drops the cuts before a time.
func (r *run) forget(before time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cuts = slices.DeleteFunc(r.cuts, func(c timedCut) bool { return c.Time.Before(before) })
}

// publishClaims sets the indexes from which the next cut tells replicas to keep their logs.
func (r *run) publishClaims() {
	keep := map[uint16]uint64{}
	need := func(id uint16, from uint64) {
		if from != 0 {
			keep[id] = min(cmp.Or(keep[id], from), from)
		}
	}
	for id, c := range r.chains {
		if !c.ended {
			need(id, c.Index)
		}
	}
	if r.job != nil {
		for id, t := range r.job.tasks {
			if t.chain == nil {
				need(id, t.reserved)
			} else if !t.chain.ended {
				need(id, t.chain.Index)
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keep = keep
}

// publish shares the result of a step with the other goroutines, and returns the text of its error.
func (r *run) publish(err error) (problem string) {
	r.publishClaims()
	var progress *JobProgress
	if r.job != nil {
		progress = r.job.progress()
	}
	if err != nil {
		problem = err.Error()
	}
	r.health.update(func(h *health) { h.progress.Problem, h.progress.Job = problem, progress })
	return problem
}
