package drive

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/bench/outcome"
)

// stalling is a fast server that stalls for one second.
type stalling struct {
	began      time.Time
	stall, end time.Duration
	counter    *outcome.Counter
}

func (s *stalling) Prepare(context.Context) error { return nil }

func (s *stalling) Send(ctx context.Context) error {
	if since := time.Since(s.began); since >= s.stall && since < s.end {
		return wait(ctx, s.end-since)
	}
	return wait(ctx, time.Millisecond)
}

func (s *stalling) Record(at time.Time, took time.Duration, err error) {
	if err != nil {
		s.counter.Failure(at, err.Error(), 1)
		return
	}
	s.counter.Success(at, took, 1)
}

// seen runs ten seconds with a stall of one in them.
func seen(t *testing.T, rate func(time.Duration) float64) (outcome.Operation, Stats) {
	t.Helper()
	recorder := outcome.NewRecorder(time.Now())
	counter := recorder.Counter("read", outcome.KindRead, "")
	began := time.Now()
	var clients []Client
	for range 4 {
		clients = append(clients, &stalling{began, 4 * time.Second, 5 * time.Second, counter})
	}
	driven, err := Run(t.Context(), clients, Pacing{Rate: rate, Seed: 1}, 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return recorder.End()[0], driven
}

// A one-second stall in ten seconds delays a tenth of an open loop's arrivals. A closed loop of four clients sees only
// four slow operations in thousands, which is coordinated omission.
func TestStallIsFeltByAllWhoArriveInIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, driven := seen(t, Steady(500))
		if p99 := o.Latency.At(99); p99 < 800*time.Millisecond {
			t.Errorf("open loop: p99 %v hides the stall", p99)
		}
		if p50 := o.Latency.At(50); p50 > 5*time.Millisecond {
			t.Errorf("open loop: p50 %v is not that of the time without a stall", p50)
		}
		if slow := felt(o, 100*time.Millisecond); slow < 450 || slow > 600 {
			t.Errorf("open loop: %d waited more than 100 ms, of about 500 who arrived in it or while the queue was worked off", slow)
		}
		if driven.Unsent != 0 {
			t.Errorf("%d were not sent", driven.Unsent)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		o, _ := seen(t, nil)
		if p99 := o.Latency.At(99); p99 > 5*time.Millisecond || felt(o, 100*time.Millisecond) > 5 {
			t.Errorf("closed loop: p99 %v, %d slow ones", p99, felt(o, 100*time.Millisecond))
		}
	})
}

func TestShortStallShowsInTheTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := outcome.NewRecorder(time.Now())
		server := &stalling{time.Now(), time.Second, 1100 * time.Millisecond, recorder.Counter("read", outcome.KindRead, "")}
		if _, err := Run(t.Context(), []Client{server}, Pacing{Rate: Steady(100), Seed: 1}, 3*time.Second); err != nil {
			t.Fatal(err)
		}
		if p99 := recorder.End()[0].Latency.At(99); p99 < 30*time.Millisecond {
			t.Errorf("p99 = %v, which hides a stall of 100 ms", p99)
		}
	})
}

// felt counts the operations that took at least d.
func felt(o outcome.Operation, d time.Duration) int {
	low, high := 0.0, 100.0
	for range 40 {
		middle := (low + high) / 2
		if o.Latency.At(middle) < d {
			low = middle
		} else {
			high = middle
		}
	}
	return int(math.Round(float64(o.Count) * (100 - high) / 100))
}

// Under overload, latencies keep growing and unsent operations are counted.
func TestOverloadIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, driven := seen(t, Steady(8000)) // four clients can do 4,000 a second, or less
		arrived := 0
		for s := NewSchedule(Pacing{Rate: Steady(8000), Seed: 1}, 10*time.Second); ; arrived++ {
			if _, ok := s.Next(); !ok {
				break
			}
		}
		if o.Count+driven.Unsent != int64(arrived) {
			t.Errorf("%d answered and %d not sent, of %d", o.Count, driven.Unsent, arrived)
		}
		if driven.Unsent < 40_000 || o.Latency.Max() < 4*time.Second {
			t.Errorf("%d not sent, longest wait %v", driven.Unsent, o.Latency.Max())
		}
	})
}

func TestScheduleIsRepeatableAndKeepsItsRate(t *testing.T) {
	arrivals := func(seed uint64, rate func(time.Duration) float64, d time.Duration) (all []time.Duration) {
		for s := NewSchedule(Pacing{Rate: rate, Seed: seed}, d); ; {
			at, ok := s.Next()
			if !ok {
				return all
			}
			all = append(all, at)
		}
	}
	one, again, other := arrivals(7, Steady(3500), time.Minute), arrivals(7, Steady(3500), time.Minute), arrivals(8, Steady(3500), time.Minute)
	if len(one) != len(again) || one[1000] != again[1000] || one[1000] == other[1000] {
		t.Error("a seed does not decide the arrivals")
	}
	// 210,000 with a standard deviation of 458.
	if n := len(one); n < 208_000 || n > 212_000 {
		t.Errorf("%d arrivals in a minute at 3500/s", n)
	}
	// In a Poisson process, the standard deviation of the gaps equals their mean.
	var sum, squares float64
	for i := 1; i < len(one); i++ {
		gap := (one[i] - one[i-1]).Seconds()
		sum, squares = sum+gap, squares+gap*gap
	}
	n := float64(len(one) - 1)
	if mean := sum / n; math.Abs(math.Sqrt(squares/n-mean*mean)/mean-1) > 0.02 {
		t.Error("the gaps are not exponential")
	}
	day := arrivals(7, Day(1000, time.Minute), time.Minute)
	perHour := [hours]int{}
	for _, at := range day {
		perHour[int(at/(time.Minute/hours))]++
	}
	if perHour[3] > perHour[9]/8 || perHour[9] < 2300 || perHour[9] > 2700 {
		t.Errorf("a day's arrivals by hour: %v", perHour)
	}
	if none := arrivals(7, Steady(0), time.Minute); len(none) != 0 {
		t.Errorf("%d arrivals at rate 0", len(none))
	}
}

type failing struct{ stalling }

func (*failing) Prepare(context.Context) error { return errors.New("nobody") }

func TestDrawEndsTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, rate := range []func(time.Duration) float64{nil, Steady(10)} {
			if _, err := Run(t.Context(), []Client{&failing{}}, Pacing{Rate: rate}, time.Second); err == nil {
				t.Error("the run goes on")
			}
		}
	})
}
