package background

import (
	"context"
	"slices"
	"time"
)

// Job is a piece of work that the scheduler admits and meters.
//
// A job occupies a core from Begin to End, and its kind is charged for that time. The job travels in a context, through
// which the code that it calls reports what it does:
//
//   - [Waiting] marks a wait for the log or for another node, during which the job is not charged and frees its core.
//     The job resumes without delay, because it may hold something that a request needs.
//   - [Yield] marks a point at which the job holds no lock. It waits there for its turn and its kind's share.
//
// The cost is elapsed time, so it includes reads from disk and grows when the cores are contended. A nil Job is valid and
// does nothing.
type Job struct {
	scheduler *Scheduler
	kind      Kind
	// nested means that another job began this one, and counts as in progress for both.
	nested bool

	// The remaining fields are guarded by scheduler.mu.

	// active is the number of the job's goroutines, less their open waits. The job computes while it is positive.
	active int
	since  time.Time // when the job last began to compute
	cost   time.Duration
	// resumed means that the job has taken a core after a wait, whether or not one was free.
	resumed bool
	ended   bool
}

type jobKey struct{}

func jobOf(ctx context.Context) *Job {
	j, _ := ctx.Value(jobKey{}).(*Job)
	return j
}

// Begin waits until a job of the given kind may begin. It fails only if ctx ends, and otherwise the caller must call End.
// The wait can be long, so the job's timeout should start afterwards.
func (s *Scheduler) Begin(ctx context.Context, kind Kind) (*Job, error) {
	if s == nil || kind == Unmetered || ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	j := &Job{scheduler: s, kind: kind}
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.queues[kind]
	list := &q.starting
	// A part of another job skips the limit on jobs in progress, which the jobs that wait for their parts could exhaust.
	if j.nested = jobOf(ctx) != nil; j.nested {
		list = &q.resuming
	}
	if !j.await(ctx, list) {
		return nil, context.Cause(ctx)
	}
	return j, nil
}

// Run runs fn as a job. If ctx belongs to another job, that one counts as waiting.
func (s *Scheduler) Run(ctx context.Context, kind Kind, fn func(context.Context) error) error {
	defer Waiting(ctx).Done()
	j, err := s.Begin(ctx, kind)
	if err != nil {
		return err
	}
	defer j.End()
	return fn(j.Context(ctx))
}

// Context returns a copy of parent that carries the job.
func (j *Job) Context(parent context.Context) context.Context {
	return context.WithValue(parent, jobKey{}, j)
}

// End ends the job and frees its core.
func (j *Job) End() {
	if j == nil {
		return
	}
	s := j.scheduler
	s.mu.Lock()
	defer s.mu.Unlock()
	j.addActive(-j.active, time.Now())
	j.ended = true
	q := &s.queues[j.kind]
	if !j.nested {
		q.inProgress--
		q.jobCost += (j.cost - q.jobCost) / 8
	}
	s.dispatch()
}

// Yield ends a step of the job in ctx, if there is one, and waits until the job may continue. It returns an error only if
// ctx ends during the wait.
func Yield(ctx context.Context) error {
	j := jobOf(ctx)
	if j == nil {
		return nil
	}
	s, now := j.scheduler, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.active != 1 || !j.resumed && now.Sub(j.since) < minStep {
		return nil
	}
	j.resumed = false
	j.addActive(-1, now)
	if !j.await(ctx, &s.queues[j.kind].resuming) {
		j.addActive(1, time.Now())
		return context.Cause(ctx)
	}
	return nil
}

// await joins a list of waiters, and reports whether the job got a core before ctx ended. The caller holds the
// scheduler's lock, which is released during the wait.
func (j *Job) await(ctx context.Context, list *[]*waiter) bool {
	s, began := j.scheduler, time.Now()
	w := &waiter{job: j, admitted: make(chan struct{})}
	w.deadline, _ = ctx.Deadline()
	*list = append(*list, w)
	s.dispatch()
	s.mu.Unlock()
	select {
	case <-w.admitted:
	case <-ctx.Done():
	}
	s.mu.Lock()
	if s.Pacing() {
		s.accounts[j.kind].waited += time.Since(began)
	}
	select {
	case <-w.admitted:
		return true
	default:
		*list = slices.DeleteFunc(*list, func(other *waiter) bool { return other == w })
		return false
	}
}

// addActive changes j.active, and takes or frees a core accordingly. The caller holds the scheduler's lock.
func (j *Job) addActive(delta int, now time.Time) {
	if j.ended { // a goroutine has outlived the job
		return
	}
	q, computed := &j.scheduler.queues[j.kind], j.active > 0
	j.scheduler.settle()
	j.active += delta
	switch computes := j.active > 0; {
	case computes && !computed:
		q.computing++
		j.since = now
	case computed && !computes:
		q.computing--
		j.cost += now.Sub(j.since)
		j.scheduler.restAfter(j.kind, j.since, now)
	}
}

// Interval is a period during which a job has one goroutine more or fewer that computes.
type Interval struct {
	job   *Job
	delta int
}

// Waiting begins an interval in which the calling goroutine waits. It does nothing unless ctx carries a job.
//
//	defer background.Waiting(ctx).Done()
func Waiting(ctx context.Context) Interval { return jobOf(ctx).adjust(-1) }

// Working begins an interval in which an additional goroutine computes for the job in ctx, so that the job is charged
// even if its first goroutine waits.
func Working(ctx context.Context) Interval { return jobOf(ctx).adjust(1) }

// Done ends the interval. It never waits.
func (i Interval) Done() { i.job.adjust(-i.delta) }

func (j *Job) adjust(delta int) Interval {
	if j == nil {
		return Interval{}
	}
	s := j.scheduler
	s.mu.Lock()
	defer s.mu.Unlock()
	j.addActive(delta, time.Now())
	if delta > 0 {
		j.resumed = true
	} else if j.active == 0 {
		s.dispatch()
	}
	return Interval{j, delta}
}
