package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"vertebra/cluster/background"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/storage/record"
)

// task returns the table's TimerTask, or nil.
func (j *jobs) task(table record.Table) jobapi.TimerTask {
	if table == record.OutboxTargets && j.all.config.Outbox != nil {
		return j.RetryQueued
	}
	return j.all.config.Tasks[table]
}

// spawn calls run in the background, and passes its results to the loop.
func (t *timerRun) spawn(run func() []timerResult) {
	t.jobs.Replica.Host.Background.Run(func() { // fails only if the node is closing, which ends the loop too
		select {
		case t.done <- run():
			t.jobs.timers.wake()
		case <-t.ended:
		}
	})
}

// runTransactions runs timers that have no job. Those of one subject run sequentially, in order of due time, unless
// it is a collection.
func (t *timerRun) runTransactions(ctx context.Context, kind background.Kind, batch []timer) []timerResult {
	slices.SortStableFunc(batch, func(a, b timer) int { return cmp.Compare(a.due, b.due) })
	results, bySubject := make([]timerResult, len(batch)), map[record.Subject][]int{}
	for i, each := range batch {
		bySubject[each.key.Subject] = append(bySubject[each.key.Subject], i)
	}
	var running sync.WaitGroup
	for first, each := range batch {
		indexes := bySubject[each.key.Subject]
		if each.key.Subject.IsCollection() {
			indexes = []int{first}
		}
		if indexes[0] != first {
			continue
		}
		running.Go(func() {
			for _, i := range indexes {
				results[i] = timerResult{batch[i], t.runTransaction(ctx, kind, batch[i])}
			}
		})
	}
	running.Wait()
	return results
}

// runTransaction waits for the scheduler, and then runs a timer unless its record is no longer due.
func (t *timerRun) runTransaction(ctx context.Context, kind background.Kind, of timer) error {
	rule := t.jobs.all.config.Timers[of.key.Table]
	if rule == nil {
		return fmt.Errorf("%w %d", errNoTimerRule, of.key.Table)
	}
	return t.jobs.Replica.Host.Workers.Scheduler.Run(ctx, kind, func(ctx context.Context) error {
		return t.jobs.commitTimer(ctx, of, rule)
	})
}

func (t *timerRun) prepare(ctx context.Context, of timer, task jobapi.TimerTask) (jobapi.Job, error) {
	ctx, cancel := context.WithTimeout(ctx, timerTimeout)
	defer cancel()
	view, err := requests.LocalView(ctx, t.jobs.Replica)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if _, err := stillDue(view, of); err != nil {
		return nil, err
	}
	return task(view, of.key, t.jobs.Replica.Clock.Now())
}

// runJob waits for the scheduler, and then prepares a timer's job, runs it and commits its result. A job that has been
// prepared outlives ctx.
func (t *timerRun) runJob(ctx context.Context, kind background.Kind, of timer) error {
	metered, err := t.jobs.Replica.Host.Workers.Scheduler.Begin(ctx, kind)
	if err != nil {
		return err
	}
	defer metered.End()
	job, err := t.prepare(ctx, of, t.jobs.task(of.key.Table))
	if errors.Is(err, errTimerObsolete) {
		return nil
	} else if err != nil {
		return err
	}
	ctx = metered.Context(t.jobs.Replica.Ctx)
	limited, cancel := context.WithTimeout(ctx, jobTime)
	defer cancel()
	rule := job(limited)
	if rule == nil {
		return errNoRule
	}
	return t.jobs.commitTimer(ctx, of, rule)
}
