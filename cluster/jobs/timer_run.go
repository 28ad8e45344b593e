package jobs

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// timer identifies a due posting of a record.
type timer struct {
	due int64
	key record.Key
}

func (t timer) posting() record.Posting {
	return record.Posting{Field: record.FieldDue, Value: record.DueValue(t.due)}
}

// timerRun runs a shard's timers for one term of leadership. It is owned by the loop's goroutine, and jobs report to it
// through done.
//
// Each pass scans the visible state for due timers and fires them. The postings of fired timers remain until garbage
// collection, so the scan resumes from a cursor. Restarting it each time would take quadratic time when many timers are
// due at once.
type timerRun struct {
	jobs *jobs
	term uint64
	// at is the scan cursor. All earlier timers are done, parked or skipped.
	at storage.Posting
	// next is the due time of the first posting after the cursor.
	next   int64
	parked parkedTimers
	places jobLimiter
	done   chan jobDone  // a job counts as running until it has sent its result
	ended  chan struct{} // closed when the loop exits
}

type jobDone struct {
	timer timer
	err   error
}

func newTimerRun(j *jobs, term uint64) *timerRun {
	return &timerRun{
		jobs: j, term: term, parked: newParkedTimers(),
		done: make(chan jobDone, DefaultMaxJobs), ended: make(chan struct{}),
	}
}

// loop runs until this node stops leading the term, or a split or merge invalidates the run's state.
func (t *timerRun) loop(ctx context.Context) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer close(t.ended)
	j := t.jobs
	generation := j.claim().Generation
	for ctx.Err() == nil {
		if term, _, leading := j.Replica.Tenure(); !leading || term != t.term || j.claim().Generation != generation || j.isFrozen() {
			return
		}
		t.collectJobs()
		drains := j.timers.drains.Pending() // before the scan, so that it sees their writes
		now := j.Replica.Clock.Now()
		batch, more, err := t.find(ctx, now)
		if err != nil {
			j.Replica.Host.Log.Warn("timer run failed; will retry", "shard", j.Replica.ID, "error", err)
			select {
			case <-t.jobs.Replica.Clock.Base.After(timerAgain):
			case <-ctx.Done():
			}
			continue
		}
		earliest := t.parked.earliest()
		for _, each := range batch {
			earliest = min(earliest, each.due)
		}
		t.jobs.timers.overdue.Store(max(0, now.UnixMicro()-earliest))
		if len(batch) > 0 {
			t.fire(ctx, batch)
			continue
		}
		if !more {
			// Release the drains, unless a timer is likely to succeed on retry, as after a conflict.
			if !t.parked.fresh(now.UnixMicro()) {
				j.timers.drains.ReleaseUpTo(drains, now.UnixMicro())
			}
			j.timers.sleep(ctx, j.Replica.Clock, min(t.next, t.parked.next))
		}
	}
}

// find returns the next batch of due timers and retries, and whether there may be more.
func (t *timerRun) find(ctx context.Context, now time.Time) (batch []timer, more bool, err error) {
	due := now.UnixMicro()
	t.goBackTo(t.jobs.timers.noticed())
	t.goBackTo(t.parked.forgotten(due))
	view, _, err := t.jobs.Replica.StateView(ctx)
	if err != nil {
		return nil, false, err
	}
	defer view.Close()
	if batch, more, err = t.walk(view, due); err != nil {
		return nil, false, err
	}
	return append(t.parked.ready(due, timerBatch), batch...), more, nil
}

// walk scans from the cursor up to the first timer that is not due.
func (t *timerRun) walk(view *storage.View, now int64) (batch []timer, more bool, err error) {
	looked := 0
	for p, err := range view.PostingsFrom(record.FieldDue, t.at, nil) {
		if err != nil {
			return nil, false, err
		}
		due, ok := record.Posting{Field: record.FieldDue, Value: p.Value}.Due()
		if ok && due > now {
			t.next = due
			return batch, false, nil
		}
		if looked++; looked > timerScanLimit || len(batch) >= timerBatch {
			return batch, true, nil
		}
		found := timer{due: due, key: p.Key}
		_, carried, err := view.HasPosting(found.key, found.posting())
		if err != nil {
			return nil, false, err
		}
		t.at = storage.Posting{Value: found.posting().Value, Key: p.Key}
		if ok && carried && t.parked.take(found, now) {
			batch = append(batch, found)
		}
	}
	t.next = never
	return batch, false, nil
}

// goBackTo rewinds the cursor to a due time if it has passed that time.
func (t *timerRun) goBackTo(due int64) {
	if at, ok := (record.Posting{Field: record.FieldDue, Value: t.at.Value}).Due(); ok && due <= at {
		t.at = storage.Posting{Value: record.DueValue(due)}
	}
}

// fire runs a batch of timers. Those of one subject run sequentially, in order of due time.
func (t *timerRun) fire(ctx context.Context, batch []timer) {
	lines := map[record.Subject][]timer{}
	var order []record.Subject
	for _, each := range batch {
		if _, known := lines[each.key.Subject]; !known {
			order = append(order, each.key.Subject)
		}
		lines[each.key.Subject] = append(lines[each.key.Subject], each)
	}
	results := make(chan jobDone, len(batch))
	workers := make(chan struct{}, timerWorkers)
	var firing sync.WaitGroup
	for _, subject := range order {
		workers <- struct{}{}
		firing.Go(func() {
			defer func() { <-workers }()
			for _, each := range lines[subject] {
				results <- jobDone{each, t.fireOne(ctx, each)}
			}
		})
	}
	firing.Wait()
	close(results)
	t.take(ctx, results)
}

// take records the results of timers.
func (t *timerRun) take(ctx context.Context, results <-chan jobDone) {
	failed, first := 0, jobDone{}
	for each := range results {
		t.goBackTo(t.parked.behind(each.timer.key))
		switch {
		case each.err == nil:
			t.parked.finish(each.timer, t.jobs.Replica.Clock.Now().UnixMicro())
		case errors.Is(each.err, errJobBegun):
			t.parked.keep(each.timer, t.jobs.Replica.Clock.Now().UnixMicro())
		case errors.Is(each.err, errJobsBusy):
			t.parked.rest(each.timer, t.jobs.Replica.Clock.Now().UnixMicro(), minTimerBackoff)
		case errors.Is(each.err, ErrLater):
			t.parked.rest(each.timer, t.jobs.Replica.Clock.Now().UnixMicro(), parkedLater)
		case ctx.Err() == nil:
			t.parked.park(each.timer, t.jobs.Replica.Clock.Now().UnixMicro())
			failed, first = failed+1, each
		}
	}
	if failed > 0 {
		t.jobs.all.timers.failed.WithLabelValues(strconv.Itoa(int(t.jobs.Replica.ID))).Add(float64(failed))
		t.jobs.Replica.Host.Log.Warn("timers failed; will retry", "shard", t.jobs.Replica.ID, "failed", failed, "table", int(first.timer.key.Table), "one", first.err)
	}
}

// collectJobs records the results of finished jobs.
func (t *timerRun) collectJobs() {
	for {
		select {
		case each := <-t.done:
			one := make(chan jobDone, 1)
			one <- each
			close(one)
			t.take(t.jobs.Replica.Ctx, one)
		default:
			return
		}
	}
}

// fireOne runs one timer, unless its record is no longer due.
func (t *timerRun) fireOne(ctx context.Context, of timer) error {
	ctx, cancel := context.WithTimeout(ctx, timerTimeout)
	defer cancel()
	if task := t.jobs.task(of.key.Table); task != nil {
		return t.begin(ctx, of, task)
	}
	rule := t.jobs.all.config.Timers[of.key.Table]
	if rule == nil {
		return fmt.Errorf("%w %d", errNoTimerRule, of.key.Table)
	}
	return t.jobs.commitTimer(ctx, of, rule)
}

// errTimerObsolete means that the record is no longer due at that time, or that another node now leads the shard.
var errTimerObsolete = errors.New("cluster: the timer is over")

func (j *jobs) commitTimer(ctx context.Context, of timer, rule TimerFunc) error {
	fired := false
	_, err := j.Replica.Shard.Update(ctx, of.key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		fired = false
		version, err := stillDue(v, of)
		if err != nil {
			return record.Mutation{}, err
		}
		m, err := rule(v, of.key, j.Replica.Clock.Now())
		if err != nil {
			return record.Mutation{}, err
		}
		fired = true
		return guardTimerMutation(m, of, version)
	})
	if errors.Is(err, errTimerObsolete) {
		return nil
	}
	if err == nil && fired {
		j.timers.fired.Add(1)
		j.all.timers.lateness.WithLabelValues(strconv.Itoa(int(j.Replica.ID))).Observe(j.Replica.Clock.Now().Sub(time.UnixMicro(of.due)).Seconds())
	}
	return err
}

// stateOf returns the storage view behind a transaction's reader, or false if the reader is not local.
func stateOf(r record.Reader) (*storage.View, bool) {
	view, is := r.(*shard.View)
	if !is {
		return nil, false
	}
	state := view.State()
	return state, state != nil
}

// stillDue returns the record's version if it is due at that time in the view.
func stillDue(v record.Reader, of timer) (version uint64, err error) {
	state, here := stateOf(v)
	if !here {
		return 0, errTimerObsolete
	}
	version, carried, err := state.HasPosting(of.key, of.posting())
	if err == nil && !carried {
		err = errTimerObsolete
	}
	return version, err
}

// guardTimerMutation makes a timer's mutation conditional on the due version. It rejects a mutation that does not clear or postpone
// the timer.
func guardTimerMutation(m record.Mutation, of timer, version uint64) (record.Mutation, error) {
	written := false
	for i := range m.Writes {
		if w := &m.Writes[i]; w.Key == of.key {
			if dueOfWrite(w) <= of.due {
				return record.Mutation{}, errStillDue
			}
			written = true
		}
	}
	if !written {
		return record.Mutation{}, errStillDue
	}
	for _, read := range m.Reads {
		if read.Key == of.key && read.Version == version {
			return m, nil
		}
	}
	m.Reads = append(m.Reads[:len(m.Reads):len(m.Reads)], record.Read{Key: of.key, Version: version})
	return m, nil
}
