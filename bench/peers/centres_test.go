package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/bench/people"
	"vertebra/cluster/placement"
)

func TestCentresFlags(t *testing.T) {
	s, err := parseCentres([]string{"--records", "700", "--quick"})
	if err != nil || s.records != 700 || s.settle != time.Second || len(s.systems) != 5 {
		t.Errorf("--quick with an explicit flag gave %+v, %v", s, err)
	}
	for _, arguments := range []string{
		"--systems unknown", "--systems ,", "--records 0", "--rate 0", "--measure 0s", "--warm-up -1s", "--loss 1s", "etcd",
	} {
		if _, err := parseCentres(strings.Fields(arguments)); err == nil {
			t.Errorf("%q was accepted", arguments)
		}
	}
}

// memoryWorkload returns a workload whose data centres share a map. Requests of dc1 take 10 ms, those of dc2 20 ms and
// those of dc3 40 ms, by the sleep of a synctest bubble. It has no searches.
func memoryWorkload(t *testing.T, sleep func(time.Duration)) *centresWorkload {
	w, err := newCentresWorkload(newData(300, people.New(1)), 1)
	if err != nil {
		t.Fatal(err)
	}
	var records sync.Map
	for i, key := range w.data.keys {
		records.Store(key, w.initial(i))
	}
	for centre := range voters {
		delay := 10 * time.Millisecond << centre
		w.sites = append(w.sites, site{
			read: func(_ context.Context, key string) ([]byte, error) {
				sleep(delay)
				value, _ := records.Load(key)
				return value.([]byte), nil
			},
			write: func(_ context.Context, key string, value []byte) error {
				sleep(delay)
				records.Store(key, value)
				return nil
			},
		})
	}
	return w
}

func near(got, want float64) bool { return got > 0.99*want && got < 1.01*want }

func TestOpenLoopCollectsEnoughReadsInEachCentre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := memoryWorkload(t, time.Sleep)
		w.sites[2].write = func(context.Context, string, []byte) error { return errAbsent }
		s, _ := parseCentres(nil)
		got := w.offer(t.Context(), float64(s.rate), 10*time.Second, s.measure)
		want := []latency{
			{Kind: kindRead, Centre: "dc1", P50: 10}, {Kind: kindRead, Centre: "dc2", P50: 20},
			{Kind: kindRead, Centre: "dc3", P50: 40}, {Kind: kindWrite, Centre: "dc1", P50: 10},
			{Kind: kindWrite, Centre: "dc2", P50: 20}, {Kind: kindWrite, Centre: "dc3", P50: 5000},
		}
		if len(got) != len(want) {
			t.Fatalf("got %+v", got)
		}
		for i, l := range got {
			if l.Kind != want[i].Kind || l.Centre != want[i].Centre || !near(l.P50, want[i].P50) {
				t.Errorf("got %+v, want %+v", l, want[i])
			}
			// A quarter of these reads take the place of searches.
			if l.Kind == kindRead && (l.Requests*3/4 < minTailRequests || l.Requests > 1800) {
				t.Errorf("%s in %s has %d requests", l.Kind, l.Centre, l.Requests)
			}
			if failed := l.Failures.total(); i < 5 && failed != 0 || i == 5 && int64(failed) != l.Requests {
				t.Errorf("%s in %s has the failures %v", l.Kind, l.Centre, l.Failures)
			}
		}
		if checkDelayed(got, 5*time.Millisecond) != nil || checkDelayed(got, 20*time.Millisecond) == nil {
			t.Error("writes of 10 ms must pass a round trip of 5 ms, and fail one of 20 ms")
		}
	})
}

func TestResponsesAreChecked(t *testing.T) {
	w := memoryWorkload(t, nil)
	var writeErr error
	forgetful := site{
		read:   func(context.Context, string) ([]byte, error) { return w.initial(7), nil },
		write:  func(context.Context, string, []byte) error { return writeErr },
		search: func(context.Context, url.Values) ([]string, error) { return nil, nil },
	}
	ctx := t.Context()
	expect := func(what string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	expect("a current read", w.read(ctx, forgetful, 7), nil)
	expect("another patient", w.read(ctx, forgetful, 8), errWrongRecord)
	expect("an empty search", w.search(ctx, forgetful, w.random(0, 0, 0)), errNotFound)
	expect("a write", w.write(ctx, forgetful, 7), nil)
	expect("a read after it", w.read(ctx, forgetful, 7), errStale)
	writeErr = errAbsent
	expect("a failed write", w.write(ctx, forgetful, 7), errAbsent)
	expect("a read after it", w.read(ctx, forgetful, 7), nil)

	var written []int
	for {
		i, _, ok := w.beginWrite(7)
		if !ok {
			break
		}
		written = append(written, i)
	}
	slices.Sort(written)
	if len(written) != len(w.patients) || len(slices.Compact(written)) != len(w.patients) {
		t.Error("writes in progress do not have one patient each")
	}
}

func TestFailureReasonsAreBoundedAndNameNoPatient(t *testing.T) {
	f := failures{}
	f.add(&url.Error{Op: "Get", URL: readURI("9000000009"), Err: context.DeadlineExceeded})
	for i := range 100 {
		f.add(fmt.Errorf("reason %d", i))
	}
	f.add(errStale)
	if f.total() != 102 || len(f) != maxReasons+2 || f["context deadline exceeded"] != 1 || f[errStale.Error()] != 1 {
		t.Errorf("got %v", f)
	}
}

func TestPause(t *testing.T) {
	const ms, end = time.Millisecond, 8 * time.Second
	const probeInterval, usual, fails = 20 * ms, 50 * ms, -1
	// waitUntil is a system that holds requests from the loss, after 1 s, until it resumes.
	waitUntil := func(resume time.Duration) func(time.Duration) time.Duration {
		return func(sent time.Duration) time.Duration {
			switch {
			case sent < time.Second || sent >= resume:
				return usual
			case resume-sent > probeTimeout:
				return fails
			}
			return resume - sent
		}
	}
	failBetween := func(from, to time.Duration) func(time.Duration) time.Duration {
		return func(sent time.Duration) time.Duration {
			if sent >= from && sent < to {
				return fails
			}
			return usual
		}
	}
	for _, test := range []struct {
		name string
		took func(sent time.Duration) time.Duration
		// every is the interval of the affected probes. want is 0 if the service does not resume.
		every, want time.Duration
	}{
		{"no pause", waitUntil(0), probeInterval, usual},
		{"requests wait", waitUntil(1500 * ms), probeInterval, 500 * ms},
		{"requests fail", failBetween(time.Second, 2500*ms), probeInterval, 1500*ms + usual},
		{"requests time out, then wait", waitUntil(4 * time.Second), probeInterval, 3 * time.Second},
		{"one shard of five waits", waitUntil(4 * time.Second), 5 * probeInterval, 3 * time.Second},
		{"never resumes", failBetween(time.Second, end), probeInterval, 0},
		{"one shard of five never resumes", failBetween(time.Second, end), 5 * probeInterval, 0},
	} {
		var probes []probe
		for sent := time.Duration(0); sent < end; sent += probeInterval {
			p := probe{sent: sent, done: sent + usual}
			if sent%test.every == 0 {
				p.done = sent + test.took(sent)
			}
			if p.done < sent {
				p.done, p.err = sent+probeTimeout, context.DeadlineExceeded
			}
			probes = append(probes, p)
		}
		if got := pauseOf(probes, end); got.Resumed != (test.want > 0) || got.Seconds != test.want.Seconds() {
			t.Errorf("%s: got %+v, want %v", test.name, got, test.want)
		}
	}
}

func TestOnlySurvivorsAreProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := memoryWorkload(t, time.Sleep)
		w.sites[0] = site{} // panics if it is used
		w.sites[2].write = func(ctx context.Context, _ string, _ []byte) error {
			<-ctx.Done()
			return ctx.Err()
		}
		got := w.probeSurvivors(t.Context(), 0, 3*time.Second)
		if len(got) != 2 || got[0].Centre != "dc2" || got[0].Writes.Seconds != 0.02 || got[1].Reads.Seconds != 0.04 ||
			got[1].Writes.Resumed || got[1].Writes.Failures.total() != 60 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestProbesSeeAShortStallButNotTheWarmUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		began := time.Now()
		w := memoryWorkload(t, func(time.Duration) {
			switch since := time.Since(began); {
			case since == 0:
				time.Sleep(probeLead / 2)
			case since > probeLead:
				time.Sleep(probeLead + 18*ms - since)
			}
		})
		for _, l := range w.probeSurvivors(t.Context(), 0, 3*time.Second) {
			if !near(l.Reads.Seconds, 0.013) {
				t.Errorf("a stall of 18 ms gave %+v", l)
			}
		}
	})
}

func TestReadsOfUnchangedPatientsAreAlsoReportedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := memoryWorkload(t, time.Sleep)
		read := w.sites[1].read
		w.sites[1].read = func(ctx context.Context, key string) ([]byte, error) {
			if w.state(slices.Index(w.data.keys, key)).acknowledged > 0 {
				time.Sleep(100 * time.Millisecond)
			}
			return read(ctx, key)
		}
		got := w.probeSurvivors(t.Context(), 0, 3*time.Second)[0]
		if !near(got.Reads.Seconds, 0.12) || !near(got.UnchangedReads.Seconds, 0.02) || !near(got.ChangedReads.Seconds, 0.12) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestLeadersOf(t *testing.T) {
	status := placement.Status{Settled: true, Shards: []placement.ShardStatus{
		{Leader: "n1", Preferred: "n1"}, {Leader: "n3", Preferred: "n1"}, {Leader: "n1", Preferred: "n1"},
	}}
	if leaders, placed := leadersOf(status); leaders != "2 in dc1, 1 in dc3" || placed {
		t.Errorf("got %q, %v", leaders, placed)
	}
	status.Shards[1].ID, status.Shards[1].Preferred = 1, "n3"
	if _, placed := leadersOf(status); placed {
		t.Error("a data shard that is led from dc3 counts as placed")
	}
	status.Shards[1].Leader, status.Shards[1].Preferred = "n1", "n1"
	if leaders, placed := leadersOf(status); leaders != "3 in dc1" || !placed {
		t.Errorf("got %q, %v", leaders, placed)
	}
}

func TestCentresReportShowsFailuresAndHidesUnsupportedPercentiles(t *testing.T) {
	text := centresReport{LossSeconds: 7, Systems: []centresResult{
		{
			System: "a", Leaders: "dc1", Offered: 300, Seconds: 20,
			Latencies: []latency{
				{Kind: kindRead, Centre: "dc2", Requests: 1000, P50: 1, P99: 2},
				{Kind: kindWrite, Centre: "dc3", Requests: 999, P50: 3, P99: 4, Failures: failures{"503": 6}},
			},
			Losses: []loss{{
				Lost: "dc1", Leaders: "dc1", Centre: "dc2", Writes: pause{Failures: failures{"503": 9}},
				Reads: pause{Resumed: true, Seconds: 0.5, Failures: failures{errStale.Error(): 1, "503": 1}},
			}},
		},
		{System: "b", Error: "not on this machine"},
	}}.markdown()
	for _, want := range []string{
		"| a | dc1 | 300 | 20.0 |",
		"| read | dc2 | a | 1000 | 1.00 | 2.00 | 0 |",
		"| write | dc3 | a | 999 | 3.00 | - | 6 |",
		"| a | dc1 | dc1 | dc2 | 500 | did not resume | 2 | 9 | 1 |",
		"- a, write in dc3: 6 failed: 503",
		"- b was not fully measured: not on this machine",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, text)
		}
	}
}
