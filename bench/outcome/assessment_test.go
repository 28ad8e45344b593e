package outcome

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAssessCountsFailuresApart(t *testing.T) {
	began := time.Unix(0, 0)
	recorder := NewRecorder(began)
	fail := func(operation, kind string, second time.Duration, n int64) {
		recorder.Counter(operation, KindRead, "dc1").Failure(began.Add(second*time.Second), kind, n)
	}
	fail("patient-read", "timeout", 1, 1000) // in the warm-up
	recorder.Begin()
	fail("patient-read", "timeout", 9, 1)
	fail("patient-read", "HTTP 503 SERVICE_UNAVAILABLE", 10, 10)
	fail("patient-read", StaleRead, 11, 100)
	fail("patient-read", "HTTP 404 RESOURCE_NOT_FOUND", 12, 200)
	fail("trace-exact", PatientMissing, 12, 400)
	fail("prescription-release", "HTTP 404", 13, 20)
	fail("patient-read", "no answer", 15+FaultAftermath-1, 40)
	fail("patient-read", "no answer", 15+FaultAftermath, 2)
	fail("patient-read", WrongContent+" CODE", 30, 800)
	run := Run{
		Phases: []Phase{{Operations: recorder.End()}}, Marks: []FaultMarker{{At: 10.5, Until: 15}, {At: 12, Until: 13}},
		Timeline: Timeline{Operations: recorder.Series(began.Add(31 * time.Second))},
	}

	var file bytes.Buffer
	if err := run.Write(&file); err != nil {
		t.Fatal(err)
	}
	saved, err := read(&file)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"1,500 responses were incorrect", "3 operations failed outside the injected faults",
		"70 operations failed during an injected fault",
	}
	for _, r := range []Run{run, saved} {
		if got := r.Assess().Problems(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	// The table of faults adds up to the verdict, although these overlap and the last lasts until the run ends.
	run.Marks = append(run.Marks, FaultMarker{At: 15, Until: 21})
	run.Timeline.Operations = recorder.Series(began.Add(20500 * time.Millisecond))
	var sum int64
	for _, one := range run.Recoveries() {
		sum += one.Errors
	}
	if verdict := run.Assess().FailedInFault; sum != verdict || sum != 72 {
		t.Errorf("the table has %d failures and the verdict %d, want 72", sum, verdict)
	}
}

func TestAssessLoadAndTargets(t *testing.T) {
	phase := func(name string, rate float64, kind Kind, count int, latency time.Duration) Phase {
		latencies := HistogramOf(slices.Repeat([]time.Duration{latency}, count))
		return Phase{Name: name, Rate: rate, Operations: []Operation{{Kind: kind, Count: int64(count), Latency: latencies}}}
	}
	fast, slowTurn := phase("1/s", 1, KindRead, 1000, time.Millisecond), phase("", 1, KindSearch, 2, time.Second)
	slowStep, slowWrites := phase("2/s", 2, KindSearch, 2, time.Second), phase("", 1, KindWrite, 2, time.Second)
	behind := fast
	behind.Unsent = 7
	targets := &Objective{Reads: 10 * time.Millisecond, Writes: 50 * time.Millisecond}
	for _, c := range []struct {
		name     string
		settings Settings
		phases   []Phase
		problem  string
		highest  float64
	}{
		{"not checked", Settings{}, []Phase{slowTurn}, "", 0},
		{"one slow turn", Settings{Targets: targets}, []Phase{fast, slowTurn}, "", 0},
		{"one slow step", Settings{Targets: targets, Steps: true}, []Phase{fast, slowStep}, "2/s missed", 0},
		{"slow writes", Settings{Targets: targets}, []Phase{fast, slowWrites}, "p99 of writes", 0},
		{"both slow", Settings{Targets: targets}, []Phase{slowTurn, slowWrites}, "); too few requests to measure the p99 of writes", 0},
		{"no requests", Settings{Targets: targets}, nil, "no request", 0},
		{"a search", Settings{Targets: targets, Search: true}, []Phase{fast, slowStep}, "", 1},
		{"a search in vain", Settings{Targets: targets, Search: true}, []Phase{slowStep}, "no rate meets", 0},
		{"unsent", Settings{}, []Phase{behind}, "7 operations could not be sent", 0},
		{"unsent in a step", Settings{Steps: true}, []Phase{behind}, "", 0},
		{"unsent in the steps of an older file", Settings{}, []Phase{behind, slowStep}, "", 0},
	} {
		a := Run{Settings: c.settings, Phases: c.phases}.Assess()
		problems := strings.Join(a.Problems(), "; ")
		if (problems == "") != (c.problem == "") || !strings.Contains(problems, c.problem) || a.HighestRate != c.highest {
			t.Errorf("%s: problems %q and rate %v, want %q and %v", c.name, problems, a.HighestRate, c.problem, c.highest)
		}
	}
	failing := phase("", 1, KindRead, 1000, time.Millisecond)
	failing.Operations[0].Errors = map[string]int64{"503": 5}
	if a := (Run{Settings: Settings{Targets: targets}, Phases: []Phase{failing}}).Assess(); len(a.Problems()) != 1 || a.MissedTargets != nil {
		t.Errorf("a fast run with failures has the problems %q", a.Problems())
	}
	if problems := (Run{Phases: []Phase{fast}, Interruption: "cancelled"}).Assess().Problems(); len(problems) != 1 {
		t.Errorf("an interrupted run has the problems %q", problems)
	}
}
