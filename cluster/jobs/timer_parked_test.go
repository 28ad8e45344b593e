package jobs

import (
	"fmt"
	"testing"
	"time"

	"vertebra/storage/record"
)

// Rewriting a record with the same due time keeps its backoff. A different due time makes it a new timer.
func TestRewrittenTimerKeepsBackoff(t *testing.T) {
	p := newParkedTimers()
	of := timer{due: 5, key: timerKey("s", "a")}
	now := int64(1000)
	for try := range 3 {
		p.park(of, now)
		if p.take(of, now) || len(p.ready(now+minTimerBackoff<<try-1, 1)) > 0 {
			t.Fatalf("try %d: does not rest", try)
		}
		now += minTimerBackoff << try
		if len(p.ready(now, 1)) != 1 {
			t.Fatalf("try %d: rests for ever", try)
		}
	}
	p.park(of, now)
	later := timer{due: 6, key: of.key}
	if p.take(later, now) {
		t.Error("runs beside the one before")
	}
	if ready := p.ready(now, 2); len(ready) != 1 || ready[0] != later {
		t.Errorf("ready: %v", ready)
	}
}

// After an overflow of parked timers has cleared, no past wake-up time remains to make the loop spin.
func TestNoWakeUpAfterParkedTimersClear(t *testing.T) {
	p := newParkedTimers()
	now := int64(1_000_000_000)
	for i := range parkedLimit + 1 {
		p.park(timer{due: now - 1, key: timerKey(record.Subject(fmt.Sprint("s", i)), "a")}, now)
	}
	for now += minTimerBackoff; len(p.by) > 0; {
		for _, each := range p.ready(now, timerBatch) {
			p.free(each)
		}
	}
	now += maxTimerBackoff
	if p.forgotten(now) == never {
		t.Fatal("what there was no room for is not looked for")
	}
	if ready := p.ready(now, timerBatch); len(ready) > 0 || p.next != never {
		t.Errorf("%d are ready, and it wakes at %d, now is %d", len(ready), p.next, now)
	}
}

// With more failures than parkedLimit, other timers still run and every timer runs eventually.
func TestParkedTimerOverflow(t *testing.T) {
	t.Parallel()
	p := newParkedTimers()
	for i := range int64(parkedLimit + 10) {
		p.park(timer{due: 1000 - i/100, key: timerKey("s", fmt.Sprint(i))}, 0)
	}
	if len(p.by) != parkedLimit || p.forgotten(maxTimerBackoff-1) != never {
		t.Fatalf("%d are remembered", len(p.by))
	}
	if from := p.forgotten(maxTimerBackoff); from != 1000-(parkedLimit+9)/100 || p.forgotten(2*maxTimerBackoff) != never {
		t.Errorf("looks again from %d", from)
	}
}

func timerKey(subject record.Subject, rest string) record.Key {
	return record.Key{Subject: subject, Table: 200, Rest: rest}
}

func TestTimersSeenDuringAJob(t *testing.T) {
	const now, due = 1000, 50
	for _, test := range []struct {
		name       string
		seen       []int64
		rescanFrom int64
		retried    int
	}{
		{"none", nil, never, 0},
		{"the job's own", []int64{due, due}, never, 1},
		{"a later one", []int64{60}, 60, 0},
		{"an earlier one", []int64{40}, 40, 0},
		{"the job's own and a later one", []int64{due, 60}, due, 0},
	} {
		p, job := newParkedTimers(), timer{due: due, key: record.Key{Subject: "a"}}
		p.keep(job, now, time.Time{})
		for _, seen := range test.seen {
			if p.take(timer{due: seen, key: job.key}, now) {
				t.Errorf("%s: a second job began", test.name)
			}
		}
		from := p.behind(job.key)
		p.finish(job, now)
		if retried := p.ready(now, timerBatch); from != test.rescanFrom || len(retried) != test.retried {
			t.Errorf("%s: rescans from %d and retries %v", test.name, from, retried)
		}
		p.finish(job, now)
		if len(p.by) != 0 {
			t.Errorf("%s: the timer is still parked after its retry", test.name)
		}
	}
}
