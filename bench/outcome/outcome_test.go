package outcome

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
)

var began = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// runOfTwo is a run with a warm-up, one phase and a fault in it.
func runOfTwo() Run {
	r := NewRecorder(began)
	c := r.Counter("point-read", KindRead, "dc1")
	c.Success(began.Add(100*time.Millisecond), time.Second, 1)
	r.Begin()
	for i := range 1000 {
		c.Success(began.Add(2*time.Second), time.Duration(i+1)*time.Millisecond, 1)
	}
	c.Failure(began.Add(3500*time.Millisecond), "timeout", 2)
	c.Age(200*time.Millisecond, false)
	c.Age(6*time.Second, true)
	phase := Phase{Name: "the only one", Began: 1, Seconds: 3, Clients: 4, Operations: r.End(),
		Servers: []Process{{Name: "n1", DataCentre: "dc1", CPU: 1e6, Fsyncs: 12, Written: 4096, Memory: 1 << 20}}}
	return Run{
		Settings: Settings{System: "vertebra", Workload: "reads", Client: "http", Clients: 4, People: 100, Seed: 1, Measure: 3},
		Phases:   []Phase{phase}, Timeline: Timeline{Operations: r.Series(began.Add(4 * time.Second))},
		Marks: []FaultMarker{{At: 3.2, Until: 3.9, What: "kill", Where: "n1", Text: "n1 is killed"}},
	}
}

func TestWarmUpIsInTheTimelineAlone(t *testing.T) {
	run := runOfTwo()
	o := run.Phases[0].Operations[0]
	if o.Count != 1000 || o.Latency.Count() != 1000 || o.Wrong() != 2 || o.Stale != 1 || o.Age.Count() != 2 {
		t.Errorf("the phase counted %d, %d latencies, %d wrong, %d stale, %d ages", o.Count, o.Latency.Count(), o.Wrong(), o.Stale, o.Age.Count())
	}
	s := run.Timeline.Operations[0]
	if want := []int64{1, 0, 1000, 0, 0}; !reflect.DeepEqual(s.Count, want) {
		t.Errorf("seconds counted %v, want %v", s.Count, want)
	}
	if want := []int64{0, 0, 0, 2, 0}; !reflect.DeepEqual(s.Errors, want) {
		t.Errorf("seconds counted errors %v, want %v", s.Errors, want)
	}
	if s.P50[0] < 999_000 || s.P50[0] > 1_001_000 || s.P50[1] != 0 || s.P99[2] < 980_000 || s.P99[2] > 1_000_000 {
		t.Errorf("latencies of seconds: p50 %v, p99 %v", s.P50, s.P99)
	}
}

func TestFileGivesBackTheSameNumbers(t *testing.T) {
	run := runOfTwo()
	var file bytes.Buffer
	if err := run.Write(&file); err != nil {
		t.Fatal(err)
	}
	again, err := read(&file)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []float64{0, 50, 90, 99, 99.9, 100} {
		was, is := run.Phases[0].Operations[0].Latency.At(p), again.Phases[0].Operations[0].Latency.At(p)
		if was != is {
			t.Errorf("percentile %v was %v and is %v", p, was, is)
		}
	}
	if a := again.Phases[0].Operations[0].Age; a == nil || a.Count() != 2 {
		t.Error("the ages are lost")
	}
	if !reflect.DeepEqual(again.Marks, run.Marks) || !reflect.DeepEqual(again.Timeline, run.Timeline) || !reflect.DeepEqual(again.Settings, run.Settings) {
		t.Error("marks, timeline or settings changed")
	}
}

// A histogram keeps three figures at every size, or a microsecond.
func TestHistogramKeepsThreeFigures(t *testing.T) {
	for d := 2 * time.Microsecond; d < time.Minute; d = d * 7 / 5 {
		h := NewHistogram()
		h.Record(d)
		text, err := json.Marshal(h)
		if err != nil {
			t.Fatal(err)
		}
		var again Histogram
		if err := json.Unmarshal(text, &again); err != nil {
			t.Fatal(err)
		}
		if off := again.At(50) - d; off.Abs() > max(time.Microsecond, d/1000) {
			t.Errorf("%v came back as %v", d, again.At(50))
		}
	}
}

func TestHistogramCutsWhatItCannotHold(t *testing.T) {
	h := NewHistogram()
	h.Record(time.Hour)
	h.Record(-time.Second)
	if h.Count() != 2 || h.Max() < 59*time.Second || h.At(1) > 2*time.Microsecond {
		t.Errorf("%d values from %v to %v", h.Count(), h.At(1), h.Max())
	}
	if empty := (Histogram{}); empty.Count() != 0 || empty.At(99) != 0 || empty.Max() != 0 || empty.Mean() != 0 {
		t.Error("an empty one has values")
	}
}

func TestReadRefusesWhatIsNoRun(t *testing.T) {
	for _, text := range []string{"", "[]", `{"format":2}`, `{"results":[]}`, `{"format":1,"phases":[{"operations":[{"latency_ns":"HISTxx"}]}]}`} {
		if _, err := read(strings.NewReader(text)); !errors.Is(err, ErrFormat) {
			t.Errorf("%q is read: %v", text, err)
		}
	}
}

// Progress covers the last full second, and reading it does not disturb the current one.
func TestLately(t *testing.T) {
	began := time.Unix(0, 0)
	r := NewRecorder(began)
	c := r.Counter("read", KindRead, "dc1")
	c.Failure(began, "timeout", 1)
	c.Success(began.Add(time.Second), time.Millisecond, 3)
	c.Success(began.Add(2*time.Second), time.Second, 1)
	succeeded, slowest, failed := r.Progress(began.Add(2500 * time.Millisecond))
	if succeeded != 3 || slowest < 990 || slowest > 1010 || failed != 1 {
		t.Errorf("%d succeeded, slowest %v µs, %d failed", succeeded, slowest, failed)
	}
	c.Success(began.Add(2600*time.Millisecond), time.Millisecond, 1)
	if slowest := r.Series(began.Add(3 * time.Second))[0].Max[2]; slowest < 990_000 {
		t.Errorf("the slowest answer of that second took %v µs", slowest)
	}
}
