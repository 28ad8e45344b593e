package jobs

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Timer failures other than errors from the TimerFunc.
var (
	errNoTimerRule = errors.New("cluster: no timer rule for the table")
	errStillDue    = errors.New("cluster: a timer rule left its record due")
	errNoRule      = errors.New("cluster: a job gave no rule")
)

const (
	// timerBatch is the number of a table's transactions that a shard starts together.
	timerBatch = 256
	// timerScanLimit limits the postings that one scan passes. A posting whose record must be read, if only to find that
	// the posting is stale, counts lookupCost times.
	timerScanLimit, lookupCost = 1 << 16, 16
	// A timer is backdated if it is written more than backdatedBy microseconds after its due time. Up to maxBackdated are
	// reported to the loop individually, because rewinding the scan to them would repeat everything due since.
	backdatedBy, maxBackdated = 1_000_000, 1024
	// timerTimeout is the timeout for a timer's transaction, so that a blocked one does not delay later timers.
	timerTimeout = 2 * time.Second
	// TimerSleep is the loop's maximum sleep, in case the system clock is changed.
	TimerSleep = time.Minute
	// timerAgain is the pause after a storage error, which is about to stop the node.
	timerAgain = 100 * time.Millisecond
	// jobTime is the timeout for a Job.
	jobTime = 30 * time.Second
	// DefaultMaxJobs is the default limit on concurrent jobs per kind and shard. The scheduler also limits the
	// jobs that compute, for the whole node.
	DefaultMaxJobs = 64
)

// timers is a replica's in-memory timer state, mainly the earliest due time that the loop has not seen. The timers
// themselves are FieldDue postings, stored in time order, so a pending timer uses no memory.
type timers struct {
	nudged chan struct{} // capacity 1
	// overdue is how late the earliest unfinished timer is, in microseconds.
	overdue atomic.Int64
	// fired counts the timers completed on this replica.
	fired workCounter

	mu sync.Mutex
	// written describes the timers written since the loop last checked.
	written writtenTimers
	// backlogs is the state of the lanes that had work after the loop's last pass. The slice is never modified.
	backlogs []laneBacklog
	// until is the loop's wake-up time. Later timers need not wake it.
	until int64
	// drains holds the callers waiting for all timers up to some time.
	drains waiters
}

const never = math.MaxInt64

// wake makes the loop run a pass, for example after a change of leadership or of the clock.
func (t *timers) wake() {
	select {
	case t.nudged <- struct{}{}:
	default:
	}
}

// writtenTimers summarises the timers that some log entries wrote.
type writtenTimers struct {
	backdated []timer
	low       int64 // the earliest due time of the others, or never
}

func (w *writtenTimers) empty() bool { return w.low == never && len(w.backdated) == 0 }

func (w *writtenTimers) add(t timer, backdated bool) {
	if backdated && len(w.backdated) < maxBackdated {
		w.backdated = append(w.backdated, t)
	} else {
		w.low = min(w.low, t.due)
	}
}

func (w *writtenTimers) join(other writtenTimers) {
	w.low = min(w.low, other.low)
	for _, t := range other.backdated {
		w.add(t, true)
	}
}

// notice records newly visible timers, and wakes the loop if necessary.
func (t *timers) notice(written writtenTimers) {
	if written.empty() {
		return
	}
	t.mu.Lock()
	t.written.join(written)
	wake := written.low < t.until || len(written.backdated) > 0
	t.mu.Unlock()
	if wake {
		t.wake()
	}
}

// noticed returns the timers written since the last call.
func (t *timers) noticed() (written writtenTimers) {
	t.mu.Lock()
	defer t.mu.Unlock()
	written, t.written = t.written, writtenTimers{low: never}
	return written
}

// sleep blocks until the given cluster time, an earlier timer or a wake-up.
func (t *timers) sleep(ctx context.Context, clock *shard.ClusterClock, until int64) {
	t.mu.Lock()
	early := t.written.low < until || len(t.written.backdated) > 0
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
	t.until = 0 // while awake, the loop finds new timers itself
	t.mu.Unlock()
}

// timerLoop runs the shard's timers whenever this node is the leader.
func (j *jobs) timerLoop() {
	for j.Replica.Ctx.Err() == nil {
		if term, marker, leading := j.Replica.Tenure(); leading && j.Replica.Visible.Load() >= marker && !j.isFrozen() {
			newTimerRun(j, term).loop(j.Replica.Ctx)
			continue // the old run may have consumed the wake-up for the next term
		}
		j.timers.drains.Release(j.timers.drains.Pending(), base.ErrNotLeader)
		select {
		case <-j.timers.nudged:
		case <-j.Replica.Ctx.Done():
		}
	}
	j.timers.drains.Release(j.timers.drains.Pending(), base.ErrNotLeader)
}

// addMutation adds the timers of a mutation that was applied at the given time.
func (w *writtenTimers) addMutation(m *record.Mutation, now int64) {
	for i := range m.Writes {
		write := &m.Writes[i]
		for _, p := range write.Postings {
			if due, ok := p.Due(); ok && write.Version != 0 {
				w.add(timer{due, write.Key}, due < now-backdatedBy)
			}
		}
	}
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
