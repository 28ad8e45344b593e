package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/faultpoint"
	"vertebra/consensus"
)

// job is a backup in progress. It has these stages:
//
//  1. The leader writes the job's marker, and every node reads it.
//  2. Each shard gets a chain: one that an earlier leader completed for this job, that of the last backup, or a new one.
//  3. Each chain is read back, and replaced if it is damaged. Objects that the last backup has verified are only read in
//     rotation. Meanwhile chains are extended from time to time, so that replicas need not keep their logs for long.
//  4. All chains are extended to one cut, the backup is written, and the plan records it.
//
// The run's main goroutine owns the job. Within a step, each task belongs to one goroutine.
type job struct {
	Job
	// life limits the goroutines that read chains back, and readers holds one token for each that is reading.
	life    context.Context
	stop    context.CancelFunc
	readers chan struct{}
	// prepared is when stage 1 ended, or zero. The backup's cut starts later.
	prepared time.Time
	// lastSuccess is when a step last had no error.
	lastSuccess time.Time
	tasks       map[uint16]*task
	// ready is set if the previous step completed stage 3.
	ready bool
	// distrusts is set if the archive may have damage that this leader does not know of, so that all of it is read.
	distrusts bool
}

// task is the part of a job that concerns one shard.
type task struct {
	chain *chain // nil until a base is started
	// reused is set if the chain belongs to the last backup.
	reused   bool
	check    *readBack // nil until the base is complete
	extended time.Time
	// reserved is the index from which replicas keep their logs while there is no chain.
	reserved uint64
	// failures counts the failed attempts to write or read the base.
	failures int
}

// readBack is the state of the goroutine that reads a chain back.
type readBack struct {
	// If verified is not nil, the last backup has read the chain, and since is its entry in that backup's cut.
	verified *archive.VerifiedChain
	since    consensus.EntryID
	// done is set after the first pass. It publishes err, the size of the chain at that time, and the position of its
	// rotation.
	done  atomic.Bool
	err   error
	bytes int64
	next  int
	// through is the log index up to which the chain has been read.
	through atomic.Uint64
}

const (
	// A chain with more than maxSegments, or older than maxBaseAge, gets a new base.
	maxSegments = 50_000
	maxBaseAge  = 30 * 24 * time.Hour
	// A job fails after stallPaces of continuous errors, or after maxBaseFailures attempts at one shard's base.
	stallPaces      = 600
	maxBaseFailures = 8
	// During stage 3, a chain is extended when it is extendEntries or extendPaces behind.
	extendEntries = 1024
	extendPaces   = 120
	maxReaders    = 4
)

// permanentError wraps an error that ends a job at once, because retrying cannot help.
type permanentError struct{ error }

// Unwrap supports errors.Is.
func (u permanentError) Unwrap() error { return u.error }

// errOutgrown means that a chain is intact, but that the shard should get a new base anyway.
var errOutgrown = errors.New("the chain is due for a new base")

// follow makes r.job track the requested job, which may be nil.
func (r *run) follow(requested *Job) {
	r.wasIdle = r.wasIdle || requested == nil
	if r.job != nil && (requested == nil || r.job.ID != requested.ID) {
		r.job.stop()
		r.job = nil
		r.pruneNow.Store(true)
	}
	if r.job == nil && requested != nil {
		r.job = &job{Job: *requested, lastSuccess: r.service.clock.Now(), readers: make(chan struct{}, maxReaders)}
		r.job.life, r.job.stop = context.WithCancel(r.life)
	}
}

// advance takes one step of the job.
func (r *run) advance(ctx context.Context, p Plan, cut timedCut) error {
	j := r.job
	if r.backup != nil && r.backup.ID == j.ID { // written, but not yet recorded in the plan
		return r.conclude(ctx, p)
	}
	if j.prepared.IsZero() {
		j.distrusts = r.mayHaveUnknownDamage(p)
		if err := r.prepare(ctx, j); err != nil {
			return err
		}
	}
	if !cut.began.After(j.prepared) {
		return nil // the cut may be behind the chains, and lack writes from before the job
	}
	tasks := map[uint16]*task{}
	for _, of := range cut.Shards {
		t := cmp.Or(j.tasks[of.Shard], &task{})
		if t.chain == nil || t.chain.ended || !sameSlots(t.chain.ShardCut, of) {
			*t, j.ready = task{reserved: of.Index, failures: t.failures}, false
		}
		tasks[of.Shard] = t
	}
	j.tasks = tasks
	r.publishClaims()
	final, shipping := j.ready, p.schedules(r.location) && !r.needsBase()
	err := each(cut.Shards, func(to archive.ShardCut) error {
		t := tasks[to.Shard]
		if err := r.advanceBase(ctx, j, t, to); err != nil || t.chain == nil || t.reused && shipping && !final {
			return err
		}
		return r.advanceLog(ctx, j, t, to, final)
	})
	if err != nil && !errors.As(err, new(permanentError)) { // nodes write only while they can read the marker
		if lost := r.at.CheckClaim(ctx, r.writer); lost != nil {
			return lost
		}
		if errors.Is(r.at.archive.Probe(ctx, r.at.JobName(j.ID)), objstore.ErrMissing) {
			j.prepared = time.Time{}
		}
	}
	j.ready = !slices.ContainsFunc(cut.Shards, func(to archive.ShardCut) bool { return !tasks[to.Shard].verified() })
	behind := func(to archive.ShardCut) bool { return !tasks[to.Shard].chain.Matches(to.EntryID) }
	if err != nil || !final || !j.ready || slices.ContainsFunc(cut.Shards, behind) {
		return err
	}
	if err := r.commit(ctx, j, cut.Cut); err != nil {
		return err
	}
	return r.conclude(ctx, p)
}

// mayHaveUnknownDamage reports whether an earlier leader may have found damage that is not repaired. Only the leader
// that found it knows the chain, but it then requests a backup, which is either still in the plan or has failed.
func (r *run) mayHaveUnknownDamage(p Plan) bool {
	if p.Failed != nil && p.Failed.Archive == r.location {
		return true
	}
	return p.schedules(r.location) && (!r.wasIdle || p.Verified != nil && p.Verified.Error != "")
}

func (t *task) verified() bool {
	return t.chain != nil && !t.chain.ended && t.check != nil && t.check.done.Load() && t.check.err == nil
}

// prepare runs stage 1, and finds the existing chains that the job may use.
func (r *run) prepare(ctx context.Context, j *job) error {
	if err := r.at.CheckClaim(ctx, r.writer); err != nil {
		return err
	}
	if err := r.service.probeAll(ctx, r.at, j.ID); err != nil {
		return err
	}
	j.tasks, j.ready = map[uint16]*task{}, false
	if r.backup != nil && !j.Full {
		// If the backup still exists now that the marker is written, its chains are safe from pruning.
		if _, err := r.at.Backup(ctx, r.backup.ID); objstore.IsUnreadable(err) {
			return errReplaced
		} else if err != nil {
			return err
		}
		for id, c := range r.chains {
			j.tasks[id] = &task{chain: c, reused: true}
		}
	}
	started, err := r.at.ChainsOf(ctx, j.ID)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	err = each(started, func(found archive.Chain) error {
		c, err := readChain(ctx, found)
		if objstore.IsUnreadable(err) {
			return nil
		} else if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if t := j.tasks[c.Shard]; t == nil || t.reused || t.chain.Index < c.Index {
			j.tasks[c.Shard] = &task{chain: c}
		}
		return nil
	})
	if err == nil {
		j.prepared = r.service.clock.Now()
	}
	return err
}

// advanceBase starts a shard's base, polls its writer, or has it read back.
func (r *run) advanceBase(ctx context.Context, j *job, t *task, to archive.ShardCut) error {
	req := baseRequest{address: r.at.address(r.at.JobName(j.ID)), Job: j.ID, Rate: j.Rate, Shard: to.Shard, AtLeast: to.Index}
	c := t.chain
	if c == nil {
		return r.startBase(ctx, t, req)
	}
	if c.writer != "" {
		req.Chain = c.Chain
		resp, err := r.service.send(ctx, c.writer, request{Base: &req})
		if errors.Is(err, errUnreachable) && slices.Contains(r.service.up(), c.writer) {
			return err
		}
		if resp.Base != nil {
			c.progress = *resp.Base
			return nil
		}
		if _, missing := r.at.Chain(c.Chain).Contents(ctx); objstore.IsUnreadable(missing) {
			return t.abandon(cmp.Or(err, missing)) // parts from two log indexes cannot be combined
		} else if missing != nil {
			return missing
		}
		c.writer = ""
	}
	if t.check == nil {
		t.check = r.startReadBack(j, c.Chain, t.reused)
	}
	if !t.check.done.Load() || t.check.err == nil {
		return nil
	}
	return r.readBackFailed(ctx, t, t.check.err)
}

func (r *run) startBase(ctx context.Context, t *task, req baseRequest) (failed error) {
	servers, leader := r.service.sources(req.Shard)
	if leader != "" && len(servers) == 0 {
		servers = append(servers, leader)
	}
	for _, server := range servers {
		resp, err := r.service.send(ctx, server, request{Base: &req})
		failed = cmp.Or(failed, err)
		if resp.Base != nil {
			t.chain, t.extended = &chain{ShardCut: resp.Base.ShardCut, writer: server, progress: *resp.Base}, r.service.clock.Now()
			return nil
		}
	}
	return failed
}

// abandon drops the task's chain, so that the next step starts a new base.
func (t *task) abandon(reason error) error {
	err := fmt.Errorf("the base of shard %d was not finished: %w", t.chain.Shard, reason)
	t.chain = nil
	return t.countFailure(err)
}

func (t *task) countFailure(err error) error {
	if t.failures++; t.failures >= maxBaseFailures {
		return permanentError{err}
	}
	return err
}

func (r *run) readBackFailed(ctx context.Context, t *task, err error) error {
	switch name := t.chain.Chain; {
	case errors.Is(err, errOutgrown):
		t.chain = nil
		return nil
	case !objstore.IsUnreadable(err):
		t.check = nil // read it again
		return t.countFailure(err)
	case t.reused:
		t.chain = nil
		return r.reportDamage(ctx, r.backup.ID, archive.Damage{name: err})
	}
	return t.abandon(err)
}

// startReadBack reads a chain in the background, so that a large one delays neither shipping nor the other shards. It
// then keeps reading new segments, which leaves few for commit.
func (r *run) startReadBack(j *job, name string, reused bool) *readBack {
	ctx, from, check := j.life, r.service.paced(r.at, readBackCost).Chain(name), &readBack{}
	if reused && !j.distrusts {
		check.verified, check.since = r.lastVerified(name)
	}
	r.service.host.Background.Run(func() {
		j.readers <- struct{}{}
		check.err = r.readFirstPass(ctx, from, reused, check)
		<-j.readers
		check.done.Store(true)
		for check.err == nil && r.service.wait(ctx, extendPaces*r.service.pace) {
			if contents, err := from.Contents(ctx); err == nil {
				_ = check.readRest(ctx, contents) // commit meets the same error
			}
		}
	})
	return check
}

// lastVerified returns the last backup's record of a chain and its entry in that backup's cut, or nil if there is none.
func (r *run) lastVerified(name string) (*archive.VerifiedChain, consensus.EntryID) {
	if r.backup == nil {
		return nil, consensus.EntryID{}
	}
	verified, found := r.backup.Verified[name]
	i := slices.IndexFunc(r.backup.Shards, func(s archive.ShardCut) bool { return s.Chain == name })
	if !found || i < 0 {
		return nil, consensus.EntryID{}
	}
	return &verified, r.backup.Shards[i].EntryID
}

// readFirstPass reads a chain up to its present end.
func (r *run) readFirstPass(ctx context.Context, from archive.Chain, reused bool, check *readBack) error {
	contents, err := from.Contents(ctx)
	if err != nil {
		return err
	}
	// A restore reads at most one and a half times the state, and no chain keeps an old key in use.
	if reused && (contents.LogBytes > contents.BaseBytes/2 || contents.Segments() > maxSegments || contents.Key != contents.KeyVersion() ||
		r.service.host.Clock.Now().Sub(contents.Created()) > maxBaseAge) {
		return errOutgrown
	}
	end, err := endOf(ctx, contents)
	if err != nil {
		return err
	}
	check.bytes = contents.BaseBytes + contents.LogBytes
	check.through.Store(end.Index)
	if check.verified == nil {
		return contents.ReadBack(ctx, end)
	}
	check.next, err = contents.ReadBackSince(ctx, *check.verified, check.since, end)
	return err
}

func (b *readBack) readRest(ctx context.Context, contents archive.Contents) error {
	through, err := contents.ReadBackAfter(ctx, b.through.Load())
	b.through.Store(through)
	return err
}

// advanceLog extends a chain to a cut if this is the job's final step or the chain has fallen far behind.
func (r *run) advanceLog(ctx context.Context, j *job, t *task, to archive.ShardCut, final bool) error {
	c, now := t.chain, r.service.clock.Now()
	if c.Index > to.Index && c.Sum == 0 && !t.reused {
		return nil // a follower may have applied more than is visible
	}
	if t.extended.IsZero() {
		t.extended = now
	}
	if !final && to.Index < c.Index+extendEntries && now.Sub(t.extended) < extendPaces*r.service.pace {
		return nil
	}
	err := r.flush(ctx, c)
	if err == nil {
		err = r.extend(ctx, r.at.address(r.at.JobName(j.ID)), c, to)
	}
	if errors.Is(err, errGap) {
		r.service.host.Log.Info("starting a new base: the shard's log no longer reaches back to the archive", "shard", to.Shard)
		return nil
	} else if err == nil {
		t.extended = now
	}
	return err
}

// commit reads back the last segments of each chain, and writes the backup.
func (r *run) commit(ctx context.Context, j *job, cut archive.Cut) error {
	b, chains := archive.Backup{ID: j.ID, Cluster: r.at.ID}, map[uint16]*chain{}
	for id, t := range j.tasks {
		chains[id] = t.chain
	}
	b.Cut, _ = onChains(cut, chains)
	b.Verified = map[string]archive.VerifiedChain{}
	var mu sync.Mutex
	err := each(b.Shards, func(to archive.ShardCut) error {
		t := j.tasks[to.Shard]
		contents, err := r.at.Chain(to.Chain).Contents(ctx)
		if err == nil {
			err = cmp.Or(contents.Reaches(to), t.check.readRest(ctx, contents))
		}
		if objstore.IsUnreadable(err) {
			return cmp.Or(r.readBackFailed(ctx, t, err), err)
		}
		mu.Lock()
		defer mu.Unlock()
		b.Bytes += contents.BaseBytes + contents.LogBytes
		b.Added += contents.BaseBytes + contents.LogBytes
		b.Key = min(cmp.Or(b.Key, contents.Key), contents.Key)
		b.Verified[to.Chain] = contents.Verified(t.check.next)
		if t.reused {
			b.Added -= t.check.bytes
		} else {
			b.Bases++
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := r.at.CheckClaim(ctx, r.writer); err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.BackupCommitting)
	written := r.at.PutBackup(ctx, b)
	if written != nil && !errors.Is(written, objstore.ErrExists) {
		return written
	}
	if _, err := r.at.Backup(ctx, b.ID); errors.Is(err, objstore.ErrDamaged) {
		return permanentError{err}
	} else if err != nil {
		return err
	} else if written != nil {
		return errReplaced // a deposed leader, or an attempt that seemed to fail, wrote it with another cut
	}
	faultpoint.Reach(ctx, faultpoint.BackupCommitted)
	r.backup, r.chains, r.written, r.lastSeen = &b, chains, b.Cut, b.Time
	r.health.wrote(archive.Moment{Backup: b, Cut: b.Cut}, b.Time, r.service.clock.Now())
	r.health.trust(b.ID, r.service.clock.Now(), trustPaces*r.service.pace)
	r.checkNow.Store(true)
	r.forget(b.Time)
	return nil
}

// conclude records the job's backup in the plan.
func (r *run) conclude(ctx context.Context, p Plan) error {
	b := r.backup
	r.cleanUp(ctx, p)
	r.service.host.Log.Info("a backup was taken", "backup", b.ID, "archive", r.location, "kind", b.Kind(),
		"bytes", b.Bytes, "added", b.Added)
	return r.service.change(ctx, func(p *Plan) error {
		p.Last = &Outcome{ID: b.ID, Archive: r.location, Time: b.Time, Kind: b.Kind(), Bytes: b.Bytes, Added: b.Added}
		p.Failed = nil
		if p.Job != nil && p.Job.ID == b.ID {
			p.Job = nil
		}
		return nil
	})
}

// cleanUp removes the job's own marker. It also prunes an archive without a schedule, whose run ends with the job. A
// failure does not fail the backup, because the credentials need not allow deletion.
func (r *run) cleanUp(ctx context.Context, p Plan) {
	if p.appendOnly(r.location) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout/2)
	defer cancel()
	err := r.at.EndJob(ctx, r.job.ID)
	if err == nil && !p.schedules(r.location) {
		err = r.prune(ctx, time.Time{}, 0)
	}
	if err != nil {
		r.service.host.Log.Warn("unused objects remain in the archive; vertebra backup prune deletes them", "error", err)
	}
}

// failIfStuck ends the job if the error of its last step is permanent, or if its steps have failed for too long.
func (r *run) failIfStuck(p Plan, err error) {
	j, now := r.job, r.service.clock.Now()
	if err == nil {
		j.lastSuccess = now
	}
	permanent := errors.As(err, new(permanentError)) || j.prepared.IsZero() && errors.Is(err, objstore.ErrRejected)
	if err == nil || r.life.Err() != nil || !permanent && now.Sub(j.lastSuccess) < stallPaces*r.service.pace {
		return
	}
	ctx, cancel := context.WithTimeout(r.service.host.Background.Ctx, callTimeout) // the run may end with its job
	defer cancel()
	r.service.host.Log.Error("a backup has failed", "backup", j.ID, "archive", r.location, "error", err)
	r.service.metrics.failures.Inc()
	unrecorded := r.service.change(ctx, func(p *Plan) error {
		if p.Job != nil && p.Job.ID == j.ID {
			p.Job, p.Failed = nil, &Outcome{ID: j.ID, Archive: r.location, Time: r.service.host.Clock.Now(), Error: err.Error()}
		}
		return nil
	})
	if unrecorded == nil && r.opened { // otherwise another leader, or another copy, may still be running the job
		r.cleanUp(ctx, p)
	}
}

func (j *job) progress() *JobProgress {
	p := &JobProgress{ID: j.ID, Shards: len(j.tasks)}
	for _, t := range j.tasks {
		if t.verified() {
			p.Whole++
		}
		if t.chain != nil && !t.reused {
			p.Bytes += t.chain.progress.Bytes
		}
	}
	return p
}
