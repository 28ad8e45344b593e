package jobs

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// errJobBegun means that the timer's job has started and will report its result later.
var errJobBegun = errors.New("cluster: the timer's job has begun")

// errJobsBusy means that the shard has reached its limit of concurrent jobs of the kind.
var errJobsBusy = errors.New("cluster: too many jobs at once")

// ErrLater is returned by a TimerTask to be called again shortly. It does not count as a failure.
var ErrLater = errors.New("cluster: the task is not to be begun yet")

// TaskKind is a class of jobs with its own concurrency limit per shard, so that a slow class cannot starve the others.
type TaskKind struct {
	Name string
	// MaxConcurrent is the limit on concurrent jobs per shard; 0 means 64.
	MaxConcurrent int
}

// kind returns the class of a record's task. By default each table is a class.
func (j *jobs) kind(key record.Key) TaskKind {
	if j.all.config.TaskKind != nil && key.Table != record.OutboxTargets {
		if kind := j.all.config.TaskKind(key); kind.Name != "" {
			return TaskKind{kind.Name, cmp.Or(kind.MaxConcurrent, DefaultMaxJobs)}
		}
	}
	return TaskKind{strconv.Itoa(int(key.Table)), DefaultMaxJobs}
}

// jobLimiter counts a shard's running jobs. The zero value is ready to use.
type jobLimiter struct {
	mu    sync.Mutex
	taken map[string]int // by TaskKind.Name
}

func (p *jobLimiter) take(k TaskKind) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken[k.Name] >= k.MaxConcurrent {
		return false
	}
	if p.taken == nil {
		p.taken = map[string]int{}
	}
	p.taken[k.Name]++
	return true
}

func (p *jobLimiter) leave(k TaskKind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken[k.Name]--
}

// task returns the table's TimerTask, or nil.
func (j *jobs) task(table record.Table) TimerTask {
	if table == record.OutboxTargets && j.all.config.Outbox != nil {
		return j.RetryQueued
	}
	return j.all.config.Tasks[table]
}

// begin prepares a job and starts it in the background.
func (t *timerRun) begin(ctx context.Context, of timer, task TimerTask) error {
	kind := t.jobs.kind(of.key)
	if !t.places.take(kind) {
		return errJobsBusy
	}
	job, err := t.prepare(ctx, of, task)
	if err != nil {
		t.places.leave(kind)
		if errors.Is(err, errTimerObsolete) {
			return nil
		}
		return err
	}
	if !t.jobs.Replica.Host.Background.Run(func() { t.do(of, job); t.places.leave(kind) }) {
		t.places.leave(kind)
		return shard.ErrClosed
	}
	return errJobBegun
}

func (t *timerRun) prepare(ctx context.Context, of timer, task TimerTask) (Job, error) {
	view, err := t.jobs.Replica.View(ctx)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if _, err := stillDue(view, of); err != nil {
		return nil, err
	}
	return task(view, of.key, t.jobs.Replica.Clock.Now())
}

// do runs a job and commits its result.
func (t *timerRun) do(of timer, job Job) {
	ctx, cancel := context.WithTimeout(t.jobs.Replica.Ctx, jobTime)
	defer cancel()
	err := errNoRule
	if rule := job(ctx); rule != nil {
		deciding, cancel := context.WithTimeout(t.jobs.Replica.Ctx, timerTimeout)
		defer cancel()
		err = t.jobs.commitTimer(deciding, of, rule)
	}
	select {
	case t.done <- jobDone{of, err}:
		t.jobs.timers.wake()
	case <-t.ended:
	}
}
