package harness

import (
	"errors"
	"strings"
	"testing"
	"time"

	"vertebra/bench"
	"vertebra/bench/outcome"
)

// The search converges quickly from below and from above.
func TestSearchFindsTheRate(t *testing.T) {
	for _, c := range []struct{ holds, first float64 }{{3500, 1000}, {3500, 3500}, {3500, 20_000}, {990, 1000}, {101, 1000}} {
		tries := 0
		got, err := Search(t.Context(), c.first, 0.05, func(rate float64) (bool, error) {
			tries++
			return rate <= c.holds, nil
		})
		if err != nil || got > c.holds || got < c.holds*0.95 || tries > 16 {
			t.Errorf("a system that holds %v, from %v: %v after %d tries, %v", c.holds, c.first, got, tries, err)
		}
	}
	if got, err := Search(t.Context(), 1000, 0.05, func(float64) (bool, error) { return false, nil }); got != 0 || err != nil {
		t.Errorf("one that holds nothing: %v, %v", got, err)
	}
	broken := errors.New("broken")
	if _, err := Search(t.Context(), 1000, 0.05, func(float64) (bool, error) { return false, broken }); !errors.Is(err, broken) {
		t.Errorf("a phase that cannot be played: %v", err)
	}
}

// phase returns a phase with constant read and write latencies.
func phase(reads, writes time.Duration, wrong, unsent int64) outcome.Phase {
	operation := func(kind outcome.Kind, d time.Duration) outcome.Operation {
		h := outcome.NewHistogram()
		for range 10_000 {
			h.Record(d)
		}
		return outcome.Operation{Name: string(kind), Kind: kind, Count: 10_000, Latency: h, Errors: map[string]int64{"timeout": wrong}}
	}
	return outcome.Phase{Name: "p", Operations: []outcome.Operation{operation(outcome.KindRead, reads), operation(outcome.KindWrite, writes)}, Unsent: unsent}
}

func TestAim(t *testing.T) {
	aim := outcome.Objective{Reads: 10 * time.Millisecond, Writes: 50 * time.Millisecond}
	for _, c := range []struct {
		p    outcome.Phase
		why  string
		held bool
	}{
		{phase(9*time.Millisecond, 49*time.Millisecond, 0, 0), "", true},
		{phase(9*time.Millisecond, 49*time.Millisecond, 1, 0), "", true}, // 2 of 20,000
		{phase(9*time.Millisecond, 49*time.Millisecond, 2, 0), "failed", false},
		{phase(9*time.Millisecond, 49*time.Millisecond, 0, 1), "unsent", false},
		{phase(11*time.Millisecond, 49*time.Millisecond, 0, 0), "p99 of reads", false},
		{phase(9*time.Millisecond, 51*time.Millisecond, 0, 0), "p99 of writes", false},
		{outcome.Phase{}, "no request", false},
		{outcome.Phase{Operations: []outcome.Operation{{Count: 100, Retries: 1}}}, "retries", false},
	} {
		if held, why := aim.Met(c.p); held != c.held || !strings.Contains(why, c.why) {
			t.Errorf("%t, %q; want %t, %q", held, why, c.held, c.why)
		}
	}
}

func TestFindings(t *testing.T) {
	late := outcome.NewHistogram()
	for range 10 {
		late.Record(20 * time.Millisecond)
	}
	p := phase(time.Millisecond, time.Millisecond, 3, 7)
	p.Lateness = &late
	p.Operations[0].Stale, p.Operations[1].Retries = 2, 5
	p.Servers = []outcome.Process{{Name: "n1"}, {Name: "n2", Restarted: true}}
	warnings := strings.Join(findings(outcome.Run{Phases: []outcome.Phase{p}}), "\n")
	for _, want := range []string{"7 operations could not be sent", "more than 20", "2 reads were staler", "the node n2 stopped", "5 retries"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("%q is not in %q", want, warnings)
		}
	}
	if quiet := findings(outcome.Run{Phases: []outcome.Phase{phase(1, 1, 0, 0)}}); quiet != nil {
		t.Errorf("a clean run has warnings: %q", quiet)
	}
}

func TestFindingsAreGroupedAcrossPhases(t *testing.T) {
	retried := []outcome.Operation{{Retries: 2}}
	got := findings(outcome.Run{Phases: []outcome.Phase{
		{Name: "turn 1", Operations: retried}, {Name: "turn 2", Operations: retried, Unsent: 1},
	}})
	const want = "turn 2: 1 operation could not be sent: the rate was not sustained\n" +
		"4 retries: a node was overloaded or unavailable, or applied a rate limit"
	if strings.Join(got, "\n") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The daily curve spans one phase, and the warm-up uses its initial rate.
func TestPaced(t *testing.T) {
	mix, err := bench.LookupMix(bench.SpineDay)
	if err != nil {
		t.Fatal(err)
	}
	s := &Stage{measure: 24 * time.Second, plan: Plan{Load: bench.LoadSettings{Mix: mix}}}
	if s.paced(0, time.Second, false).Rate != nil {
		t.Error("a closed loop has a rate")
	}
	day, warm := s.paced(1000, s.measure, false).Rate, s.paced(1000, time.Second, true).Rate
	if day(9*time.Second) != 1000 || day(3*time.Second) != 60 || warm(0) != day(0) || warm(time.Second) != warm(0) {
		t.Errorf("at nine %v, at three %v, warm-up %v", day(9*time.Second), day(3*time.Second), warm(0))
	}
	s.plan.Flat = true
	if s.paced(1000, s.measure, false).Rate(3*time.Second) != 1000 {
		t.Error("a flat day has a curve")
	}
}
