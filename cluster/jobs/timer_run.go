package jobs

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/consensus/pacing"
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

// timerRun runs a shard's timers for one term of leadership. It is owned by the loop's goroutine, which only finds timers
// and never waits for one. They run in other goroutines, which report through done.
//
// Each pass scans the visible state for due timers, and adds each to the lane of its class. The postings of fired timers
// remain until garbage collection, so the scan resumes from a cursor. Restarting it each time would take quadratic time
// when many timers are due at once. The scan skips the timers of a full lane, which catches up at its own pace. A backlog
// therefore takes no memory and delays no other class.
type timerRun struct {
	jobs *jobs
	term uint64
	// Every timer before cursor is done, parked, or after the cursor of a lane that is behind.
	cursor timerCursor
	// next is the due time of the first posting after the cursor.
	next   int64
	lanes  []*lane
	parked parkedTimers
	done   chan []timerResult // a timer counts as running until the loop has received its result
	ended  chan struct{}      // closed when the loop exits
}

type timerResult struct {
	timer timer
	err   error
}

func newTimerRun(j *jobs, term uint64) *timerRun {
	return &timerRun{
		jobs: j, term: term, parked: newParkedTimers(),
		done: make(chan []timerResult, DefaultMaxJobs), ended: make(chan struct{}),
	}
}

// loop runs until this node stops leading the term, or a split or merge invalidates the run's state.
func (t *timerRun) loop(ctx context.Context) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer close(t.ended)
	j := t.jobs
	defer j.timers.setBacklogs(nil)
	j.timers.noticed() // the first scan finds these, in order
	generation := j.claim().Generation
	for ctx.Err() == nil {
		if term, _, leading := j.Replica.Tenure(); !leading || term != t.term || j.claim().Generation != generation || j.isFrozen() {
			return
		}
		t.collect(ctx)
		drains := j.timers.drains.Pending() // before the scan, so that it sees their writes
		now := j.Replica.Clock.Now().UnixMicro()
		if err := t.find(ctx, now); err != nil {
			j.Replica.Host.Log.Warn("timer run failed; will retry", "shard", j.Replica.ID, "error", err)
			pacing.SleepOn(ctx, j.Replica.Clock.Base, timerAgain)
			continue
		}
		t.start(ctx)
		j.timers.overdue.Store(max(0, now-t.parked.earliest()))
		j.timers.setBacklogs(t.backlogs())
		if t.next <= now || slices.ContainsFunc(t.lanes, func(l *lane) bool { return l.behind && !l.full() }) {
			continue
		}
		if len(drains) > 0 && t.drained() {
			j.timers.drains.ReleaseUpTo(drains, now)
		}
		j.timers.sleep(ctx, j.Replica.Clock, min(t.next, t.parked.next))
	}
}

// drained reports whether the only due timers left are slow jobs and those that keep failing.
func (t *timerRun) drained() bool {
	return !t.parked.fresh(t.jobs.Replica.Clock.Base.Now()) && !slices.ContainsFunc(t.lanes, func(l *lane) bool {
		return l.behind || len(l.ready) > 0 || !l.hasJobs && l.running > 0
	})
}

// find adds retries and due timers to their lanes.
func (t *timerRun) find(ctx context.Context, now int64) (err error) {
	written := t.jobs.timers.noticed()
	defer func() {
		if err != nil {
			t.jobs.timers.notice(written) // for the next pass
		}
	}()
	t.goBackTo(written.low)
	t.goBackTo(t.parked.forgotten(now))
	view, _, err := t.jobs.Replica.StateView(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	for _, retry := range t.parked.ready(now, parkedLimit) {
		t.laneOf(retry.key).retrying--
		t.enqueue(retry, now)
	}
	for _, each := range written.backdated {
		l := t.laneOf(each.key)
		cursor := t.cursor
		if l.behind {
			cursor = l.cursor
		}
		switch {
		case !cursor.reached(each.due): // the scan will find it
		case each.due > now || len(l.ready) >= maxBackdated:
			t.goBackTo(each.due)
		default:
			if err := t.offer(view, each, now); err != nil {
				return err
			}
		}
	}
	for _, l := range t.lanes {
		if l.behind && !l.full() {
			if err := t.catchUp(view, l, now); err != nil {
				return err
			}
		}
	}
	t.next, err = t.cursor.advance(view, now, timerScanLimit, func(found timer) (int, error) {
		l := t.laneOf(found.key)
		if !l.behind && l.full() {
			l.behind, l.cursor = true, t.cursor
		}
		if l.behind {
			return 1, nil
		}
		return lookupCost, t.offer(view, found, now)
	})
	return err
}

// catchUp fills a lane that is behind from its own cursor.
func (t *timerRun) catchUp(view *storage.View, l *lane, now int64) error {
	next, err := l.cursor.advance(view, now, timerScanLimit, func(found timer) (int, error) {
		if t.laneOf(found.key) != l {
			return 1, nil
		}
		if err := t.offer(view, found, now); err != nil || l.full() {
			return timerScanLimit, err
		}
		return lookupCost, nil
	})
	if err == nil && next > now {
		l.behind = false
		t.cursor.rewind(next) // has an effect only if the clock was set back
	}
	return err
}

// offer adds a timer to its lane, unless its posting is stale or its record is parked.
func (t *timerRun) offer(view *storage.View, found timer, now int64) error {
	_, carried, err := view.HasPosting(found.key, found.posting())
	if err == nil && carried && t.parked.take(found, now) {
		t.enqueue(found, now)
	}
	return err
}

func (t *timerRun) enqueue(found timer, now int64) {
	t.parked.keep(found, now, t.jobs.Replica.Clock.Base.Now())
	l := t.laneOf(found.key)
	l.ready = append(l.ready, found)
}

// goBackTo rewinds the cursors that have passed a due time.
func (t *timerRun) goBackTo(due int64) {
	t.cursor.rewind(due)
	for _, l := range t.lanes {
		l.cursor.rewind(due)
	}
}

// start starts as many ready timers as their lanes allow. The transactions of all tables run together, so that those of
// a subject keep their order. Only a table with a whole batch runs apart, where it cannot delay the others.
func (t *timerRun) start(ctx context.Context) {
	var together []timer
	for _, l := range t.lanes {
		n := min(len(l.ready), l.capacity())
		batch, kind := slices.Clone(l.ready[:n]), l.kind
		l.ready, l.running = slices.Delete(l.ready, 0, n), l.running+n
		switch {
		case l.hasJobs:
			for _, each := range batch {
				t.spawn(func() []timerResult { return []timerResult{{each, t.runJob(ctx, kind, each)}} })
			}
		case n == l.limit:
			t.spawn(func() []timerResult { return t.runTransactions(ctx, background.TimerBacklog, batch) })
		default:
			together = append(together, batch...)
		}
	}
	if len(together) > 0 {
		t.spawn(func() []timerResult { return t.runTransactions(ctx, background.Timer, together) })
	}
}

// collect records the results of the timers that have finished.
func (t *timerRun) collect(ctx context.Context) {
	var results []timerResult
	for len(t.done) > 0 {
		results = append(results, <-t.done...)
	}
	j, now := t.jobs, t.jobs.Replica.Clock.Now().UnixMicro()
	failed, last := 0, timerResult{}
	for _, each := range results {
		l := t.laneOf(each.timer.key)
		l.running--
		t.goBackTo(t.parked.behind(each.timer.key))
		switch {
		case each.err == nil:
			t.parked.finish(each.timer, now)
			if !j.all.config.isQueue(l.id.table) && l.id.name != jobapi.WebhookWork { // their entries count instead
				j.all.Backlogs.noteDone(l.backlogName(), 1)
			}
		case errors.Is(each.err, jobapi.ErrLater):
			t.parked.rest(each.timer, now, parkedLater)
		case ctx.Err() == nil:
			t.parked.park(each.timer, now)
			failed, last = failed+1, each
		}
		if _, parked := t.parked.by[each.timer.key]; parked {
			l.retrying++
		}
	}
	if failed > 0 {
		j.all.timers.failed.WithLabelValues(strconv.Itoa(int(j.Replica.ID))).Add(float64(failed))
		j.Replica.Host.Log.Warn("timers failed; will retry", "shard", j.Replica.ID, "failed", failed,
			"table", int(last.timer.key.Table), "one", last.err)
	}
}

// errTimerObsolete means that the record is no longer due at that time, or that another node now leads the shard.
var errTimerObsolete = errors.New("cluster: the timer is over")

// commitTimer runs a timer's rule as a transaction. A rule that asks to run again at once sets its timer to now, which
// postpones nothing within the microsecond in which the timer was due. It is then repeated in the next one.
func (j *jobs) commitTimer(ctx context.Context, of timer, rule jobapi.TimerFunc) error {
	onTheDot := j.Replica.Clock.Now().UnixMicro() == of.due
	err := j.tryTimer(ctx, of, rule)
	if onTheDot && errors.Is(err, errStillDue) {
		pacing.SleepOn(ctx, j.Replica.Clock.Base, time.Microsecond)
		return j.tryTimer(ctx, of, rule)
	}
	return err
}

func (j *jobs) tryTimer(ctx context.Context, of timer, rule jobapi.TimerFunc) error {
	ctx, cancel := context.WithTimeout(ctx, timerTimeout)
	defer cancel()
	fired := false
	_, err := j.all.UpdateIn(ctx, j.Replica.Shard, of.key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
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
	view, is := r.(*requests.View)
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
