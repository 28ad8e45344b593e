package background

import (
	"math"
	"time"
)

const (
	// Each kind may have minJobsPerCore jobs in progress for each core. It may have up to maxJobsPerCore, which hides the
	// latency of other nodes, if together they are expected to compute for less than maxWorkPerCore.
	minJobsPerCore, maxJobsPerCore = 2, 64
	maxWorkPerCore                 = 100 * time.Millisecond
	// A job whose deadline is less than deadlineMargin away waits only for a core, and its kind pays afterwards. If it
	// timed out, the retry would repeat its work.
	deadlineMargin = 10 * time.Second
	// growingShare is the part of the cores that a kind gets while a load adds to its backlog.
	growingShare = 0.1
)

// jobQueue holds the jobs of one kind. It is guarded by Scheduler.mu.
type jobQueue struct {
	// resuming holds the jobs that have yielded or are nested. They precede the new jobs in starting.
	resuming, starting []*waiter
	// inProgress counts the jobs that have begun and not ended, and computing those of them that occupy a core.
	inProgress, computing int
	// jobCost is a moving average of the cost of a whole job.
	jobCost time.Duration
	// Until growingUntil, the kind is limited to growingShare, and no job gets a core before restUntil.
	growingUntil, restUntil time.Time
}

// waiter is a goroutine that waits for a core.
type waiter struct {
	job      *Job
	deadline time.Time // zero if there is none
	admitted chan struct{}
}

// next returns the list whose first job is the next to run, or nil if no job may run.
func (q *jobQueue) next(cores int) *[]*waiter {
	if len(q.resuming) > 0 {
		return &q.resuming
	}
	perCore := q.inProgress / cores
	cheap := perCore < maxJobsPerCore && time.Duration(perCore)*q.jobCost < maxWorkPerCore
	if len(q.starting) > 0 && (perCore < minJobsPerCore || cheap) {
		return &q.starting
	}
	return nil
}

// NoteGrowth records that a load has added to a kind's backlog. The kind gives way to the load for the next second.
func (s *Scheduler) NoteGrowth(kind Kind) {
	if s == nil || kind == Unmetered {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues[kind].growingUntil = time.Now().Add(idleAfter)
}

// dispatch gives the free cores to waiting jobs, each to the kind that occupies the fewest. A kind that occupies none
// gets one even if none is free: a step cannot be interrupted, so the kind would otherwise wait for as long as another
// kind's step takes. The caller holds s.mu.
func (s *Scheduler) dispatch() {
	now, limit := time.Now(), s.cores
	if s.Pacing() {
		s.settle()
		limit = min(limit, int(math.Ceil(s.rate)))
	}
	for {
		var best *jobQueue
		computing := 0
		for kind := range kinds {
			q := &s.queues[kind]
			computing += q.computing
			list := q.next(s.cores)
			if list == nil {
				continue
			}
			if delay := s.delay((*list)[0], now); delay > 0 {
				s.dispatchAfter(min(delay, recheckEvery), now)
			} else if best == nil || q.computing < best.computing {
				best = q
			}
		}
		if best == nil || best.computing > 0 && computing >= limit {
			return
		}
		list := best.next(s.cores)
		if list == &best.starting {
			best.inProgress++
		}
		w := (*list)[0]
		(*list)[0], *list = nil, (*list)[1:]
		w.job.addActive(1, now)
		close(w.admitted)
	}
}

// delay returns the least time for which w must wait for its kind's share. The caller holds s.mu.
func (s *Scheduler) delay(w *waiter, now time.Time) time.Duration {
	if !w.deadline.IsZero() && w.deadline.Sub(now) < deadlineMargin {
		return 0
	}
	if q := &s.queues[w.job.kind]; now.Before(q.growingUntil) && now.Before(q.restUntil) {
		return q.restUntil.Sub(now)
	}
	if debt := s.accounts[w.job.kind].debt(); debt > sleepDebt && s.Pacing() {
		return time.Duration(float64(debt-wakeDebt) / s.rate)
	}
	return 0
}

// dispatchAfter makes sure that dispatch runs again within d. The caller holds s.mu.
func (s *Scheduler) dispatchAfter(d time.Duration, now time.Time) {
	if s.retryAt.After(now) && s.retryAt.Sub(now) <= d {
		return
	}
	s.retryAt = now.Add(d)
	if s.retry != nil {
		s.retry.Reset(d)
		return
	}
	s.retry = time.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dispatch()
	})
}

// restAfter makes a kind whose backlog is growing rest for having computed from began until now. The caller holds s.mu.
func (s *Scheduler) restAfter(kind Kind, began, now time.Time) {
	if q := &s.queues[kind]; now.Before(q.growingUntil) {
		rest := time.Duration(float64(now.Sub(began)) / (growingShare * float64(s.cores)))
		q.restUntil = began.Add(max(0, q.restUntil.Sub(began)) + rest)
	}
}
