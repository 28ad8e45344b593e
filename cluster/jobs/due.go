package jobs

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// TimerRule says what happens to a record whose time has come: a record is due at the
// time of a posting that record.Due made of it. It is a Rule, and as pure: it is given a
// view in which the record is there and is due, and the cluster's time.
//
// Its mutation writes the record itself, so that the timer is done with: a version that is
// not due any more, or due later than it was, or its deletion. That is made conditional
// on the version that was due, so that it takes effect once however leaders change. An
// error, or a mutation that leaves the record as it is, changes nothing; the rule is asked
// again after a while that grows, and other timers do not wait for it.
type TimerRule func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error)

// TimerTask is for timers that do something outside of the cluster. It reads on the view
// what is to be done; the job does it, and returns the rule that writes what came of it.
// It is as pure as a rule.
type TimerTask func(v record.Reader, key record.Key, now time.Time) (Job, error)

// Job is done once at a time for each record, outside of any view, on the node that leads
// the record's shard; a node that leads it next may do it again. It returns within
// jobTime, by which its context ends.
type Job func(ctx context.Context) TimerRule

// The ways in which a timer fails beside the errors of its rule.
var (
	errNoTimerRule = errors.New("cluster: no timer rule for the table")
	errStillDue    = errors.New("cluster: a timer rule left its record due")
	errNoRule      = errors.New("cluster: a job gave no rule")
)

const (
	// timerBatch is how many timers are taken on at a time, timerWorkers how many of them
	// are decided at once, and timerLook how many postings are looked at to find them: of a
	// record that was changed the posting stays until it is collected.
	timerBatch   = 1024
	timerWorkers = 256
	timerLook    = 8192
	// timerPatience bounds a decision, so that one that waits for somebody else does not
	// hold up those that are found after it.
	timerPatience = 2 * time.Second
	// TimerSleep is how long the loop sleeps at most: the machine's clock may be set.
	TimerSleep = time.Minute
	// timerAgain is the rest after an error of the store, which is about to end the node.
	timerAgain = 100 * time.Millisecond
	// jobTime bounds a job, and JobsAtOnce how many of a kind a shard has, unless the kind says.
	jobTime = 30 * time.Second
	// JobsAtOnce bounds the tasks that run at a time for one shard.
	JobsAtOnce = 64
)

// timers is what one replica knows of its timers in memory: when the earliest is that the
// loop has not seen. All else is in the state store, where the postings of FieldDue stand
// in the order of time: a timer that waits costs no memory.
type timers struct {
	nudged chan struct{} // holds one
	// overdue is for how long, in microseconds, the earliest has been due that is not done.
	overdue atomic.Int64
	// fired counts the timers that were done here.
	fired atomic.Uint64

	mu sync.Mutex
	// low is the earliest due that was written since the loop last asked.
	low int64
	// until is what the loop sleeps until: it need not hear of what is due later.
	until int64
	// drains wait for all that is due by a time to be done.
	drains shard.Drains
}

const never = math.MaxInt64

// wake has the loop look again: leadership, or the clock, has changed.
func (t *timers) wake() {
	select {
	case t.nudged <- struct{}{}:
	default:
	}
}

// notice is told what the earliest due is of what has just become visible.
func (t *timers) notice(due int64) {
	if due == never {
		return
	}
	t.mu.Lock()
	t.low = min(t.low, due)
	wake := due < t.until
	t.mu.Unlock()
	if wake {
		t.wake()
	}
}

// noticed returns the earliest due that was written since the last call.
func (t *timers) noticed() (low int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	low, t.low = t.low, never
	return low
}

// sleep returns at a time of the cluster's clock, or when there is something to look at
// before.
func (t *timers) sleep(ctx context.Context, clock *shard.ClusterClock, until int64) {
	t.mu.Lock()
	early := t.low < until
	t.until = until
	t.mu.Unlock()
	if early {
		return
	}
	wait := TimerSleep
	if until != never {
		wait = min(wait, time.UnixMicro(until).Sub(clock.Now()))
	}
	select {
	case <-clock.Base.After(wait):
	case <-t.nudged:
	case <-ctx.Done():
	}
	t.mu.Lock()
	t.until = 0 // whatever is written is found by looking
	t.mu.Unlock()
}

// timerLoop runs the timers of the shard whenever this node leads it. Everywhere else,
// and on a shard where nothing is due, it sleeps.
func (j *jobs) timerLoop() {
	for j.Ctx.Err() == nil {
		if term, marker, leading := j.Tenure(); leading && j.Visible.Load() >= marker && !j.isFrozen() {
			newTimerRun(j, term).loop(j.Ctx)
			continue // the nudge of a term that follows may have gone to the last one
		}
		j.timers.drains.Answer(j.timers.drains.Asked(), shard.ErrNotLeader)
		select {
		case <-j.timers.nudged:
		case <-j.Ctx.Done():
		}
	}
	j.timers.drains.Answer(j.timers.drains.Asked(), shard.ErrNotLeader)
}

// dueOf is the earliest due of what entries wrote; never when they wrote none.
func dueOf(entries []storage.Entry, results [][]record.Result) int64 {
	earliest := int64(never)
	for i := range entries {
		for j := range entries[i].Commands {
			if results[i][j].Conflict == nil && results[i][j].Replay == nil {
				earliest = min(earliest, dueOfMutation(&entries[i].Commands[j].Mutation))
			}
		}
	}
	return earliest
}

func dueOfMutation(m *record.Mutation) int64 {
	earliest := int64(never)
	for i := range m.Writes {
		earliest = min(earliest, dueOfWrite(&m.Writes[i]))
	}
	return earliest
}

func dueOfWrite(w *record.Write) int64 {
	earliest := int64(never)
	for _, p := range w.Postings {
		if due, ok := p.Due(); ok && w.Version != 0 {
			earliest = min(earliest, due)
		}
	}
	return earliest
}
