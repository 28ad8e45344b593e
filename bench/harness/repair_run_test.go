package harness

import (
	"slices"
	"testing"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/lab/testenv"
)

// built is the program that the tests run as real processes.
var built testenv.Binary

func TestMain(m *testing.M) {
	defer built.Remove()
	testenv.Suite{M: m}.Run()
}

func smallRepair(t *testing.T) Repair {
	mix, err := bench.LookupMix(bench.SpineDay)
	if err != nil {
		t.Fatal(err)
	}
	lab := faults.Default(built.Path(t))
	lab.Shards, lab.Dir = 1, t.TempDir()
	const brief = 200 * time.Millisecond
	plan := Plan{
		Lab: lab, WarmUp: brief, Measure: brief, OnProgress: func(line string) { t.Log(line) },
		Load: bench.LoadSettings{Mix: mix, Protocol: bench.HTTP, Clients: 2, People: 40, Seed: 1, Uniform: true},
	}
	pacing := faults.Pacing{CopyRate: 16, BulkShare: 0.5}
	return Repair{
		Plan: plan, Share: 0.25, Away: 5 * brief, Timeout: testenv.HangTimeout, Pacings: []faults.Pacing{pacing}, Turns: 1,
	}
}

func TestBenchRepairTakesEveryStep(t *testing.T) {
	t.Parallel()
	repair := smallRepair(t)
	steps, err := repair.Measure(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, s := range steps {
		names = append(names, s.Name)
	}
	want := []string{
		"all nodes are up", "a plain copy of its files", "a node is away", "it catches up", "it is replaced",
		"it serves every search",
	}
	if !slices.Equal(names, want) {
		t.Fatalf("got the steps %q, want %q", names, want)
	}
	if plain := steps[1]; plain.DiskBytes == 0 {
		t.Error("the plain copy is empty")
	}
	if caughtUp := steps[3]; caughtUp.Copied || caughtUp.ReceivedBytes == 0 || caughtUp.Missed != steps[2].Clients.Successes() {
		t.Errorf("the node must catch up from the log: %+v", caughtUp)
	}
	if replaced := steps[4]; !replaced.Copied || replaced.DiskBytes == 0 || replaced.Pacing != repair.Pacings[0] {
		t.Errorf("the node must copy its shard: %+v", replaced)
	}
	if steps[5].Seconds <= steps[4].Seconds {
		t.Errorf("the time until searches are served must count from the node's start: %+v", steps[5])
	}
}

func TestBenchRepairAlternatesTwoPrograms(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	repair := smallRepair(t)
	repair.Old, repair.Turns = built.Path(t), 2
	steps, err := repair.Measure(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range steps {
		if s.Name == "it is replaced" || s.Name == "it serves every search" {
			got = append(got, s.Program+": "+s.Name)
		}
		if s.Clients != nil && s.Clients.Rate != steps[0].Clients.Rate {
			t.Errorf("%s: %s has another rate than the first step", s.Program, s.Name)
		}
	}
	want := []string{
		"old: it is replaced", "new: it is replaced",
		"old: it is replaced", "old: it serves every search", "new: it is replaced", "new: it serves every search",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the steps %q, want %q", got, want)
	}
}
