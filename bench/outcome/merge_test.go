package outcome

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"
)

// generatorRuns returns the results of generators that each completed 100 reads in a minute, on a shared node.
func generatorRuns(count int) (runs []Run) {
	start := time.Date(2030, 1, 31, 9, 0, 0, 0, time.UTC)
	for i := range count {
		runs = append(runs, Run{
			Generator: &Generator{Index: i, Count: count, DataCentre: fmt.Sprint("dc", i), StartAt: start, Origin: start},
			Settings:  Settings{Workload: "reads", Clients: 4, Rate: 2, Measure: 60},
			Phases: []Phase{{
				Seconds: 60, Rate: 2, Operations: []Operation{{Name: "read", Count: 100, Retries: 1}},
				Servers: []Process{{Name: "n1", CPU: 6000}},
			}},
			Timeline: Timeline{Operations: []Series{{Count: []int64{100}}}},
		})
	}
	return runs
}

func mustMerge(t *testing.T, runs []Run) Run {
	t.Helper()
	merged, err := Merge(runs)
	if err != nil || len(merged) != 1 {
		t.Fatalf("%d runs, error %v", len(merged), err)
	}
	return merged[0]
}

func logOf(t testing.TB, r Run) string {
	var line strings.Builder
	if err := r.WriteLine(&line); err != nil {
		t.Fatal(err)
	}
	return "  5 s: 20 responses/s\n" + line.String() + "vertebra: interrupted\n"
}

// The generators differ in speed, load and number of turns, and their results pass through a file.
func TestMergedPercentilesEqualThoseOfOneHistogram(t *testing.T) {
	for seed := range uint64(8) {
		rng, want := rand.New(rand.NewPCG(seed, 0)), NewHistogram()
		sample := func(n int, median time.Duration) Histogram {
			h := NewHistogram()
			for range n {
				d := time.Duration(float64(median) * math.Exp(rng.NormFloat64()))
				h.Record(d)
				want.Record(d)
			}
			return h
		}
		runs := generatorRuns(2 + rng.IntN(3))
		for i, r := range runs {
			r.Phases = make([]Phase, 1+rng.IntN(3))
			for k := range r.Phases {
				r.Phases[k] = Phase{
					Seconds:    (60 + rng.Float64()) / float64(len(r.Phases)),
					Operations: []Operation{{Name: "read", Latency: sample(rng.IntN(3000), time.Millisecond<<(2*i))}},
					UnsentWait: new(sample(rng.IntN(20), time.Second)),
				}
			}
			var err error
			if runs[i], err = read(strings.NewReader(logOf(t, r))); err != nil {
				t.Fatal(err)
			}
		}
		got := NewHistogram()
		for _, p := range mustMerge(t, runs).Phases {
			got.Add(p.Latency())
		}
		for _, p := range []float64{1, 25, 50, 75, 90, 99, 99.9, 99.99, 100} {
			if got.At(p) != want.At(p) || got.Count() != want.Count() {
				t.Fatalf("seed %d: p%v is %v of %d, want %v of %d", seed, p, got.At(p), got.Count(), want.At(p), want.Count())
			}
		}
	}
}

func TestMergeAddsLoadButNotTimeOrSharedServers(t *testing.T) {
	runs := generatorRuns(3)
	runs[2].Phases[0].Servers[0].Name = "n2"
	runs[2].Generator.Origin = runs[2].Generator.Origin.Add(1900 * time.Millisecond)
	r := mustMerge(t, runs)
	p := r.Phases[0]
	got := fmt.Sprint(r.Seconds(), r.Settings.Clients, p.Rate, p.Successes(), p.Retries(), CPUPerOperation(p),
		r.Timeline.Operations[2].Count, r.Findings)
	if want := "60 12 6 300 3 40 [0 0 100] []"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestMergeNamesIncompleteGenerators(t *testing.T) {
	for want, change := range map[string]func(*Run){
		"generator 0 is missing":                      nil,
		"generator 0 (dc0) stopped early, after 20 s": func(r *Run) { r.Generator.StoppedEarly, r.Phases[0].Seconds = true, 20 },
		"generator 0 (dc0) stopped early, after 0 s":  func(r *Run) { r.Generator.StoppedEarly, r.Phases = true, nil },
		"generator 0 (dc0) started 9 s late":          func(r *Run) { r.Phases[0].Began = 9 },
	} {
		runs := generatorRuns(3)
		if change == nil {
			runs = runs[1:]
		} else {
			change(&runs[0])
		}
		r := mustMerge(t, runs)
		if cpu := CPUPerOperation(r.Phases...); !slices.Equal(r.Findings, []string{want}) || r.Seconds() != 60 || cpu != 0 {
			t.Errorf("got %q, %v s and CPU %v; want %q, 60 s and no CPU", r.Findings, r.Seconds(), cpu, want)
		}
	}
}

func TestMergeRejectsIncompatibleGenerators(t *testing.T) {
	for want, change := range map[string]func(*Run){
		"two results of generator 0": func(r *Run) { r.Generator.Index = 0 },
		"number of generators":       func(r *Run) { r.Generator.Index, r.Generator.Count = 4, 5 },
		"their patients":             func(r *Run) { r.Settings.Seed++ },
		"length":                     func(r *Run) { r.Settings.Measure++ },
		"protocol":                   func(r *Run) { r.Settings.Client = "grpc" },
		"freshness":                  func(r *Run) { r.Settings.Freshness = "max-age=5s" },
		"have a rate":                func(r *Run) { r.Phases[0].Rate = 0 },
		"24h0m0s apart":              func(r *Run) { r.Generator.Origin = r.Generator.Origin.AddDate(0, 0, 1) },
	} {
		runs := generatorRuns(2)
		change(&runs[1])
		if _, err := Merge(runs); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestMergeKeepsSeparateRunsApart(t *testing.T) {
	later := generatorRuns(2)
	for _, r := range later {
		r.Generator.StartAt = r.Generator.StartAt.Add(time.Minute)
	}
	if runs, err := Merge(slices.Concat(generatorRuns(2), []Run{{}, {}}, later)); err != nil || len(runs) != 4 {
		t.Errorf("%d runs, error %v; want 4", len(runs), err)
	}
}

func TestResultsAreFoundInALog(t *testing.T) {
	log := logOf(t, generatorRuns(2)[1])
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(log)
	for _, text := range []string{log, wide, strings.ReplaceAll(log, "\n", "\r\n2030-01-31T09:00:00Z ")} {
		if r, err := read(strings.NewReader(text)); err != nil || r.Generator.Index != 1 {
			t.Errorf("%.60q: %v", text, err)
		}
	}
	for _, text := range []string{log + log, log[:len(log)/2], strings.Replace(log, `"index":1`, `"index":2`, 1)} {
		if _, err := read(strings.NewReader(text)); !errors.Is(err, ErrFormat) {
			t.Errorf("got %v for %q", err, text)
		}
	}
}

func FuzzReadAndMerge(f *testing.F) {
	f.Add([]byte(logOf(f, generatorRuns(2)[1])))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := read(bytes.NewReader(text))
		if err != nil {
			return
		}
		if runs, err := Merge([]Run{generatorRuns(2)[0], r}); err == nil && runs[0].Parts[0].Missing {
			t.Error("the valid generator was dropped")
		}
	})
}
