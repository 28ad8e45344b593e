package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// run is what the leader of the control group does for one archive. One goroutine makes cuts, so that a slow archive leaves no
// second without one. Another takes them, and in each step
//
//  1. ships: where the archive is the schedule's, it extends the chains of the newest backup to the cuts, and writes the cuts
//  2. brings the job on, where there is one for this archive (job.go), or asks for one that is due
//
// It begins from what the archive has, and may end at any time.
type run struct {
	*Service
	location string
	life     context.Context // ends with stop
	stop     context.CancelFunc

	// These belong to the goroutine of the steps.
	at place
	// backup is the newest one, or nil; chains are its own, and written is the last cut on them that the archive has.
	backup  *archive.Backup
	chains  map[uint16]*chain
	written archive.Cut
	shipped time.Time // when the log was last shipped
	heard   time.Time // the moment of the last backup that the run has written, or has looked for in the archive
	job     *job

	mu sync.Mutex
	// cuts are those that were not shipped, the oldest first; the last one stays. cutErr is why there is no later one.
	cuts   []timedCut
	cutErr error
	// keep is what the archive lacks of the logs.
	keep     map[uint16]uint64
	standing Progress
}

// timedCut is a cut, and when it was begun by the machine's clock.
type timedCut struct {
	archive.Cut
	began time.Time
}

const (
	// shipEvery is after how many paces the log is shipped.
	shipEvery = 3
	// maxCuts bounds the cuts that wait for the archive. Beyond it every other one is dropped.
	maxCuts = 1024
	// atOnce is how many shards are worked on at once.
	atOnce = 16
	// stepPatience bounds a step. One that has much log to ship goes on in the next.
	stepPatience = 2 * time.Minute
	// retryAfter is after how many paces a scheduled backup is tried again.
	retryAfter = 60
)

func (r *run) loop() {
	ctx, opened, said := r.life, false, ""
	for ctx.Err() == nil {
		stepping, cancel := context.WithTimeout(ctx, stepPatience)
		p, err := r.plan()
		// A deposed leader may finish its backup after this one has read the archive.
		if last := r.lastIn(p); err == nil && (!opened || last.After(r.heard)) {
			if err = r.recall(stepping); err == nil {
				r.heard = last
				// No cut before this: it would tell the replicas that the archive needs nothing of the past.
				opened = opened || r.node.Run(func() { r.cutLoop(ctx) })
			} else if p.Job != nil && p.Job.Archive == r.location {
				r.judge(*p.Job, err)
			}
		}
		if err == nil {
			err = r.step(stepping, p)
		}
		cancel()
		if problem := r.publish(err); problem != said && ctx.Err() == nil {
			if said = problem; problem != "" {
				r.node.Log.Warn("backups are held up", "archive", r.location, "error", problem)
			}
		}
		if opened && p.Job != nil && err == nil {
			r.wait(ctx, r.pace/4)
		} else {
			r.wait(ctx, r.pace)
		}
	}
}

// lastIn returns the moment of a plan's last backup; zero unless that is in the run's archive.
func (r *run) lastIn(p Plan) time.Time {
	if p.Last == nil || p.Last.Archive != r.location {
		return time.Time{}
	}
	return p.Last.Time
}

// recall reads from the archive what the newest backup is, and how far its chains are.
func (r *run) recall(ctx context.Context) (err error) {
	if r.at, err = r.open(ctx, r.location); err != nil {
		return err
	}
	backups, _, err := r.at.Backups(ctx)
	if err != nil {
		return unusable{fmt.Errorf("%s cannot read the archive: %w", nodeOf(r.node.Server), err)}
	} else if len(backups) == 0 {
		return nil
	}
	newest := backups[len(backups)-1]
	chains := map[uint16]*chain{}
	for _, of := range newest.Shards {
		c, _, err := readChain(ctx, r.at.Chain(of.Chain))
		if isUseless(err) {
			r.node.Log.Warn("the last backup cannot be continued, and a shard gets a new base", "backup", newest.ID, "error", err)
			c = &chain{ShardCut: of, ended: true}
		} else if err != nil {
			return err
		}
		chains[of.Shard] = c
	}
	if r.written, _, err = r.at.Around(ctx, newest, time.Time{}); isUseless(err) {
		r.written = newest.Cut
	} else if err != nil {
		return err
	}
	r.backup, r.chains = &newest, chains
	r.restorable(r.written.Time)
	r.publish(nil)
	return nil
}

func (r *run) cutLoop(ctx context.Context) {
	var placed []archive.ShardCut // the last cut's that was held against the placement
	for ctx.Err() == nil {
		began, next := r.now().Now(), r.now().After(r.pace)
		r.mu.Lock()
		q := holdRequest{Archive: r.location, Keep: r.keep}
		r.mu.Unlock()
		cut, err := r.cut(ctx, q)
		if err == nil && !slices.EqualFunc(cut.Shards, placed, sameSlots) {
			if err = r.isPlaced(cut); err == nil {
				placed = cut.Shards
			}
		}
		r.mu.Lock()
		if r.cutErr = err; err == nil {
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

// isPlaced returns nil if the control group of a cut knows the shards that the cut has. For a moment after a split it does not,
// and a cluster that was restored from then would not open the new shard.
func (r *run) isPlaced(cut archive.Cut) error {
	replica := r.replicas()[0]
	if replica.Replica == nil {
		return shard.ErrNotHeld
	}
	view, err := replica.State.View(cut.Shards[0].Index)
	if err != nil {
		return err
	}
	defer view.Close()
	known, err := control.Stored(view)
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
	scheduled := p.Schedule != nil && p.Schedule.Archive == r.location
	ships := scheduled && r.backup != nil && len(cuts) > 0
	busy := p.Job != nil
	if !busy || p.Job.Archive != r.location {
		p.Job, r.job = nil, nil
	}
	// With a job each step ships: the cuts before the job's own belong to the backup before.
	if now := r.now().Now(); ships && (p.Job != nil || now.Sub(r.shipped) >= shipEvery*r.pace) {
		if err = r.ship(ctx, cuts); err == nil {
			r.shipped = now
		}
	}
	if len(cuts) > 0 && (!ships || errors.Is(err, errGap)) {
		r.forget(cuts[len(cuts)-1].Time)
	}
	switch {
	case p.Job != nil:
		failed := cutErr
		if len(cuts) > 0 {
			failed = cmp.Or(r.advance(ctx, *p.Job, p.Schedule, cuts[len(cuts)-1]), cutErr)
		}
		r.judge(*p.Job, failed)
		if errors.Is(err, errGap) {
			return failed // the job mends that
		}
		return cmp.Or(failed, err)
	case scheduled && !busy && r.isDue(p):
		_, refused := r.Create(ctx, Job{Archive: r.location, Rate: p.Schedule.Rate})
		if refused != nil {
			r.node.Log.Info("a backup that is due has to wait", "error", refused)
		}
	}
	return cmp.Or(err, cutErr)
}

// isDue reports whether the schedule asks for a backup: by its time, or because shipping cannot go on without one.
func (r *run) isDue(p Plan) bool {
	now := r.node.Now()
	if p.Failed != nil && p.Failed.Archive == r.location && now.Sub(p.Failed.Time) < retryAfter*r.pace {
		return false
	}
	for _, c := range r.chains {
		if c.ended {
			return true
		}
	}
	return r.backup == nil || now.Sub(r.backup.Time) >= p.Schedule.Every
}

// ship extends the chains of the newest backup to the last of some cuts, and then writes those that tell something new.
func (r *run) ship(ctx context.Context, cuts []timedCut) error {
	name, last := r.at.BackupName(r.backup.ID), cuts[len(cuts)-1]
	// A backup may be deleted, or written again by a deposed leader, and its chains are then not safe from a sweep.
	if stored, err := r.at.Backup(ctx, r.backup.ID); isUseless(err) || err == nil && !stored.Time.Equal(r.backup.Time) {
		r.backup, r.chains = nil, nil
		return fmt.Errorf("%s is not as it was written: %w", name, errGap)
	} else if err != nil {
		return err
	}
	if len(last.Shards) != len(r.chains) || slices.ContainsFunc(last.Shards, func(of archive.ShardCut) bool { return r.chains[of.Shard] == nil }) {
		for id, c := range r.chains {
			at := slices.IndexFunc(last.Shards, func(of archive.ShardCut) bool { return of.Shard == id })
			c.ended = c.ended || at < 0 || last.Shards[at].Low != c.Low || last.Shards[at].High != c.High
		}
		return fmt.Errorf("the cluster has other shards than its last backup: %w", errGap)
	}
	if err := each(last.Shards, func(to archive.ShardCut) error { return r.extend(ctx, r.at.address(name), r.chains[to.Shard], to) }); err != nil {
		return err
	}
	var news []archive.Cut
	newest := r.written
	for _, cut := range cuts {
		named, ok := onChains(cut.Cut, r.chains)
		if ok && named.Time.After(newest.Time) && (!slices.Equal(named.Shards, newest.Shards) || named.Time.Sub(newest.Time) >= archive.IdleCutEvery) {
			news, newest = append(news, named), named
		}
	}
	if len(news) > 0 {
		if err := r.at.PutCuts(ctx, r.backup.ID, news); err != nil {
			return err
		}
	}
	r.written = newest
	if named, _ := onChains(last.Cut, r.chains); slices.Equal(named.Shards, newest.Shards) {
		r.restorable(last.Time)
	}
	r.forget(last.Time)
	return nil
}

// onChains returns a cut with the names of the chains that have it, and false where they are of other shards.
func onChains(cut archive.Cut, chains map[uint16]*chain) (archive.Cut, bool) {
	cut.Shards = slices.Clone(cut.Shards)
	for i, of := range cut.Shards {
		c := chains[of.Shard]
		if c == nil || c.Low != of.Low || c.High != of.High {
			return cut, false
		}
		cut.Shards[i].Chain = c.Chain
	}
	return cut, true
}

// each does something for all shards, some at once. An error does not end the others; one that no further try mends is returned first.
func each(shards []archive.ShardCut, do func(archive.ShardCut) error) error {
	errs := make([]error, len(shards))
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i, of := range shards {
		group.Go(func() error { errs[i] = do(of); return nil })
	}
	_ = group.Wait() // errs has them
	if grave := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, errGap) || errors.As(err, new(unusable)) }); grave >= 0 {
		return errs[grave]
	}
	return cmp.Or(errs...)
}

// forget drops the cuts before a time.
func (r *run) forget(before time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cuts = slices.DeleteFunc(r.cuts, func(c timedCut) bool { return c.Time.Before(before) })
}

func (r *run) restorable(upTo time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.standing.Restorable = upTo
}

// publish tells the other goroutines what the archive lacks and how the run stands. It returns the error as it is shown.
func (r *run) publish(err error) (problem string) {
	keep := map[uint16]uint64{}
	lacks := func(chains map[uint16]*chain) {
		for id, c := range chains {
			if c != nil && !c.ended && (keep[id] == 0 || c.Index < keep[id]) {
				keep[id] = c.Index
			}
		}
	}
	var progress *JobProgress
	if lacks(r.chains); r.job != nil {
		lacks(r.job.chains)
		for id, from := range r.job.reserved {
			keep[id] = min(cmp.Or(keep[id], from), from)
		}
		progress = r.job.progress()
	}
	if err != nil {
		problem = err.Error()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keep, r.standing.Problem, r.standing.Job = keep, problem, progress
	return problem
}
