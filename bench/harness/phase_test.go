package harness

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/bench/drive"
	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

// pausingClient simulates a server that responds in a millisecond, except during one pause.
type pausingClient struct {
	from, until time.Time
	counter     *outcome.Counter
}

func (pausingClient) Prepare(context.Context) error { return nil }

func (c pausingClient) Send(ctx context.Context) error {
	if time.Now().Before(c.from) {
		return faults.Sleep(ctx, time.Millisecond)
	}
	return faults.Sleep(ctx, max(time.Until(c.until), time.Millisecond))
}

func (c pausingClient) Record(at time.Time, took time.Duration, _ error) {
	c.counter.Success(at, took, 1)
}

// pausingStage returns a stage of 16 clients whose server pauses for four seconds.
func pausingStage(plan Plan, pauseAt time.Duration) *Stage {
	plan.OnProgress = func(string) {}
	s := &Stage{plan: plan, measure: plan.Measure, recorder: outcome.NewRecorder(time.Now())}
	from, counter := time.Now().Add(pauseAt), s.recorder.Counter("read", outcome.KindRead, "")
	for range 16 {
		s.clients = append(s.clients, pausingClient{from, from.Add(4 * time.Second), counter})
	}
	return s
}

func TestOpenLoopSeesAPause(t *testing.T) {
	plan := Plan{Rate: 500, Measure: 20 * time.Second}
	var arrivals int64
	for s := drive.NewSchedule(drive.Pacing{Rate: drive.Steady(plan.Rate)}, plan.Measure); ; arrivals++ {
		if _, ok := s.Next(); !ok {
			break
		}
	}
	for name, test := range map[string]struct {
		pauseAt time.Duration
		unsent  bool
	}{
		"within a turn":        {5 * time.Second, false},
		"at the end of a turn": {7990 * time.Millisecond, false},
		"between turns":        {8 * time.Second, false},
		"beyond the end":       {19 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := pausingStage(plan, test.pauseAt)
				if err := s.RunTurns(t.Context(), 10); err != nil || len(s.run.Phases) != 10 {
					t.Fatalf("%d phases, error %v", len(s.run.Phases), err)
				}
				latency, unsent := outcome.NewHistogram(), false
				for _, phase := range s.run.Phases {
					latency.Add(phase.Latency())
					unsent = unsent || phase.Unsent > 0
				}
				if latency.Count() != arrivals || unsent != test.unsent {
					t.Errorf("counted %d of %d arrivals; some are unsent: %t", latency.Count(), arrivals, unsent)
				}
				if p50, p99 := latency.At(50), latency.At(99); p50 > 2*time.Millisecond || p99 < 3*time.Second {
					t.Errorf("p50 %v, p99 %v; want 1ms and over 3s", p50, p99)
				}
			})
		})
	}
}

func TestOpenLoopThatEndsEarlyCountsWaitingArrivals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		until, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		in := interval{names: []string{"reads"}, rate: 500, length: time.Minute, until: until}
		phase, err := pausingStage(Plan{}, time.Second).runInterval(t.Context(), in)
		if l := phase.Latency(); err != nil || l.Count() < 900 || l.Count() > 1100 || l.At(75) < 3*time.Second {
			t.Errorf("%d arrivals, p75 %v, error %v; want about 1000 and over 3s", l.Count(), l.At(75), err)
		}
	})
}

func TestCalibrateOffersAShareOfTheCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := pausingStage(Plan{Measure: time.Second}, time.Hour)
		if rate, err := s.Calibrate(t.Context(), 0.25, 125*time.Millisecond); err != nil || rate != 4000 {
			t.Fatalf("rate %v, error %v; want 4000", rate, err)
		}
		if err := s.RunTurns(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		if n := s.run.Phases[0].Successes(); n < 3800 || n > 4200 {
			t.Errorf("%d operations in a second, want about 4000", n)
		}
	})
}
