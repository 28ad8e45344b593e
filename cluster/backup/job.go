package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/backup/archive"
)

// job is a backup that a run is taking:
//
//  1. its note is written, and every node reads it
//  2. each shard gets a chain: one that an earlier leader finished for this job, that of the last backup, or a new one
//  3. all chains are extended to each cut, while bases are still being written, so that no log is kept for long
//  4. when all bases are whole and all chains reach one cut, the backup is written, and the plan says so
//  5. the schedule's old backups are deleted, and what no backup names is swept
type job struct {
	Job
	// seen is when the run learned of the job: the backup's cut begins later.
	seen time.Time
	// noted is when its note was last written; zero before step 2 is done.
	noted time.Time
	// well is when a step last went without an error.
	well time.Time
	// before is what the chains that it goes on with took in the archive.
	before map[string]int64

	// mu guards chains and unfinished while shards are worked on at once. A shard without one has nil.
	mu     sync.Mutex
	chains map[uint16]*chain
	// unfinished counts the bases of each shard that were begun in vain.
	unfinished map[uint16]int
	// reserved is from where logs are kept for bases that are being begun.
	reserved map[uint16]uint64
}

const (
	// maxSegments is how many segments a chain may have for a backup to go on with it.
	maxSegments = 50_000
	// stallMost is for how many paces every step of a job may fail, and unfinishedMost how often the base of one shard.
	stallMost      = 600
	unfinishedMost = 8
)

// unusable is an error after which a job is not tried further: the archive cannot be used.
type unusable struct{ error }

// follow returns what the run knows of a job.
func (r *run) follow(asked Job) *job {
	if r.job == nil || r.job.ID != asked.ID {
		now := r.now().Now()
		r.job = &job{Job: asked, seen: now, well: now, unfinished: map[uint16]int{}}
	}
	return r.job
}

// advance brings a job on by one step.
func (r *run) advance(ctx context.Context, asked Job, schedule *Schedule, cut timedCut) error {
	j := r.follow(asked)
	if r.backup != nil && r.backup.ID == j.ID { // the plan has not heard of it
		return r.conclude(ctx, schedule)
	}
	if j.noted.IsZero() {
		if err := r.prepare(ctx, j); err != nil {
			return err
		}
	} else if now := r.now().Now(); now.Sub(j.noted) > archive.JobRenewal {
		if err := r.at.PutJob(ctx, j.ID, now); err != nil {
			return err
		}
		j.noted = now
	}
	if !cut.began.After(j.seen) {
		return nil // it may be behind what the chains have, and lack writes that came before the job
	}
	chains := map[uint16]*chain{}
	j.reserved = map[uint16]uint64{}
	for _, of := range cut.Shards {
		if c := j.chains[of.Shard]; c != nil && !c.ended {
			chains[of.Shard] = c
		} else {
			chains[of.Shard], j.reserved[of.Shard] = nil, of.Index
		}
	}
	j.chains = chains
	r.publish(nil)
	err := each(cut.Shards, func(to archive.ShardCut) error { return r.advanceShard(ctx, j, to) })
	if err != nil || slices.ContainsFunc(cut.Shards, func(to archive.ShardCut) bool {
		c := j.chains[to.Shard]
		return c == nil || c.ended || c.writer != "" || !c.Is(to.Mark)
	}) {
		return err
	}
	if err := r.write(ctx, j, cut.Cut); err != nil {
		return err
	}
	return r.conclude(ctx, schedule)
}

// prepare takes steps 1 and 2, but for the new chains.
func (r *run) prepare(ctx context.Context, j *job) error {
	if err := r.probeAll(ctx, r.at, j.ID); err != nil {
		return unusable{err}
	}
	if err := r.at.EndJobsBut(ctx, j.ID); err != nil {
		return err
	}
	j.chains, j.before = map[uint16]*chain{}, map[string]int64{}
	if r.backup != nil && !j.Full {
		// Read after the note was written: a backup that is there now keeps its chains from a sweep until the job is over.
		_, gone := r.at.Backup(ctx, r.backup.ID)
		if gone != nil && !isUseless(gone) {
			return gone
		}
		for id, c := range r.chains {
			has, err := r.at.Chain(c.Chain).Contents(ctx)
			if err != nil && !isUseless(err) {
				return err
			}
			// A restore reads no more than one and a half times the state, and no chain keeps an old key alive.
			if gone == nil && err == nil && has.End() >= c.Index && has.LogBytes <= has.BaseBytes/2 && has.Segments() <= maxSegments && has.Key == has.KeyVersion() {
				j.chains[id], j.before[c.Chain] = c, has.BaseBytes+has.LogBytes
			}
		}
	}
	begun, err := r.at.ChainsOf(ctx, j.ID)
	if err != nil {
		return err
	}
	for _, found := range begun {
		c, _, err := readChain(ctx, found)
		if err != nil && !isUseless(err) {
			return err
		}
		if err == nil && (j.chains[c.Shard] == nil || j.chains[c.Shard].Index < c.Index) {
			j.chains[c.Shard] = c
		}
	}
	j.noted = r.now().Now()
	j.seen = j.noted
	return nil
}

// advanceShard begins a shard's base or asks how it stands, and extends its chain to a cut.
func (r *run) advanceShard(ctx context.Context, j *job, to archive.ShardCut) error {
	set := func(c *chain) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.chains[to.Shard] = c
	}
	j.mu.Lock()
	c := j.chains[to.Shard]
	j.mu.Unlock()
	q := baseRequest{address: r.at.address(r.at.JobName(j.ID)), Job: j.ID, Rate: j.Rate, Shard: to.Shard, AtLeast: to.Index}
	if c == nil {
		servers, leader := r.sources(to.Shard)
		if leader != "" && len(servers) == 0 {
			servers = append(servers, leader)
		}
		var failed error
		for _, server := range servers {
			a, err := r.ask(ctx, server, request{Base: &q})
			if failed = cmp.Or(failed, err); a.Base != nil {
				set(&chain{ShardCut: a.Base.ShardCut, writer: server, progress: *a.Base})
				return nil
			}
		}
		return failed
	}
	if c.writer != "" {
		q.Chain = c.Chain
		a, err := r.ask(ctx, c.writer, request{Base: &q})
		if errors.Is(err, errSilent) && slices.Contains(r.up(), c.writer) {
			return err
		}
		if a.Base != nil {
			c.progress = *a.Base
		} else if _, lacks := r.at.Chain(c.Chain).Contents(ctx); lacks == nil {
			c.writer = ""
		} else if isUseless(lacks) {
			set(nil) // parts of two log indexes do not fit together: the shard begins anew
			err = fmt.Errorf("the base of shard %d was not finished: %w", to.Shard, cmp.Or(err, lacks))
			j.mu.Lock()
			defer j.mu.Unlock()
			if j.unfinished[to.Shard]++; j.unfinished[to.Shard] >= unfinishedMost {
				return unusable{err}
			}
			return err
		} else {
			return lacks
		}
	}
	if c.Index > to.Index && c.Sum == 0 && j.before[c.Chain] == 0 {
		return nil // a follower may have applied more than is visible
	}
	if err := r.extend(ctx, q.address, c, to); !errors.Is(err, errGap) {
		return err
	}
	r.node.Log.Info("a shard gets a new base: its log does not reach back to what the archive has", "shard", to.Shard)
	return nil
}

// write checks that the archive has all that a cut needs, and writes the backup.
func (r *run) write(ctx context.Context, j *job, cut archive.Cut) error {
	b := archive.Backup{ID: j.ID, Cluster: r.at.ID}
	b.Cut, _ = onChains(cut, j.chains)
	err := each(b.Shards, func(to archive.ShardCut) error {
		has, err := r.at.Chain(to.Chain).Contents(ctx)
		if err == nil {
			err = has.Reaches(to)
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		if isUseless(err) {
			j.chains[to.Shard].ended = true
		}
		before, continued := j.before[to.Chain]
		if !continued {
			b.Bases++
		}
		b.Bytes += has.BaseBytes + has.LogBytes
		b.Added += has.BaseBytes + has.LogBytes - before
		b.Key = min(cmp.Or(b.Key, has.Key), has.Key)
		return err
	})
	if err != nil {
		return err
	}
	if err := r.at.PutBackup(ctx, b); err != nil {
		return err
	}
	if _, err := r.at.Backup(ctx, b.ID); err != nil {
		return err
	}
	r.backup, r.chains, r.written, r.heard = &b, j.chains, b.Cut, b.Time
	r.restorable(b.Time)
	r.forget(b.Time)
	return nil
}

// conclude tidies the archive, and tells the plan of the backup that the job has written.
func (r *run) conclude(ctx context.Context, schedule *Schedule) error {
	b := r.backup
	if err := r.at.EndJobsBut(ctx, ""); err != nil {
		return err
	}
	tidying, cancel := context.WithTimeout(ctx, stepPatience/2)
	defer cancel()
	var err error
	if schedule != nil && schedule.Archive == r.location {
		all, unreadable, failed := r.at.Backups(tidying)
		err = failed
		for _, old := range archive.Expired(all, unreadable, b.Time.Add(-schedule.Keep)) {
			r.node.Log.Info("an old backup is deleted", "backup", old)
			err = errors.Join(err, r.at.Delete(tidying, old))
		}
	}
	if _, failed := r.at.Sweep(tidying, r.now().Now()); err != nil || failed != nil {
		r.node.Log.Warn("the archive keeps what no backup needs, until the next backup", "error", errors.Join(err, failed))
	}
	r.node.Log.Info("a backup was taken", "backup", b.ID, "archive", r.location, "kind", b.Kind(), "bytes", b.Bytes, "added", b.Added)
	return r.change(ctx, func(p *Plan) error {
		p.Last = &Outcome{ID: b.ID, Archive: r.location, Time: b.Time, Kind: b.Kind(), Bytes: b.Bytes, Added: b.Added}
		if p.Failed = nil; p.Job != nil && p.Job.ID == b.ID {
			p.Job = nil
		}
		return nil
	})
}

// judge gives a job up whose archive cannot be used, or whose steps have all failed for long.
func (r *run) judge(asked Job, err error) {
	j, now := r.follow(asked), r.now().Now()
	if err == nil {
		j.well = now
	}
	if err == nil || r.life.Err() != nil || !errors.As(err, new(unusable)) && now.Sub(j.well) < stallMost*r.pace {
		return
	}
	ctx, cancel := context.WithTimeout(r.node.Ctx, callPatience) // the run ends with its job
	defer cancel()
	r.node.Log.Error("a backup has failed", "backup", j.ID, "archive", r.location, "error", err)
	r.meters.failures.Inc()
	_ = r.change(ctx, func(p *Plan) error { // or else the next step fails again
		if p.Job != nil && p.Job.ID == j.ID {
			p.Job, p.Failed = nil, &Outcome{ID: j.ID, Archive: r.location, Time: r.node.Now(), Error: err.Error()}
		}
		return nil
	})
	if r.at.archive != nil && r.at.EndJob(ctx, j.ID) == nil {
		_, _ = r.at.Sweep(ctx, now) // what fails again and again must not fill the archive; the next backup sweeps too
	}
}

// progress is how far the job is. The goroutine of the steps calls it.
func (j *job) progress() *JobProgress {
	p := &JobProgress{ID: j.ID, Shards: len(j.chains)}
	for _, c := range j.chains {
		if c != nil && !c.ended && c.writer == "" {
			p.Whole++
		}
		if c != nil {
			p.Bytes += c.progress.Bytes
		}
	}
	return p
}
