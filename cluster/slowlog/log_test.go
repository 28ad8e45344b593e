package slowlog

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/shard/readtrace"
)

func newLog() *Log { return New("n1", func() time.Duration { return 70 * time.Millisecond }) }

func TestEveryRequestIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		l, began := newLog(), time.Now()
		ctx, stop := context.WithCancel(t.Context())
		go l.Run(ctx, slog.New(slog.NewTextHandler(&logged, nil)))
		time.Sleep(time.Second / 2)
		for second := range 3 {
			l.Add(Request{ID: "slowest", Took: Millis(900 - second)})
			for i := range capacity + 5 {
				l.Add(Request{ID: fmt.Sprint("r", second, "-", i), Took: 100})
			}
			time.Sleep(time.Second)
		}
		time.Sleep(5 * time.Minute)
		stop()
		synctest.Wait()
		for part, want := range map[string]int{"\n": 3, "id=slowest": 3, "898 ms": 1, "others=20005": 3} {
			if got := strings.Count(logged.String(), part); got != want {
				t.Errorf("the log has %q %d times, want %d:\n%.2000s", part, got, want, &logged)
			}
		}
		if len(l.ring) != capacity || len(l.periods) != periodsKept {
			t.Errorf("%d requests and %d periods are kept", len(l.ring), len(l.periods))
		}
		for q, want := range map[Query]int{{ID: "R2-5"}: 1, {ID: "r2-4"}: 0, {}: DefaultLimit, {Limit: 1e6}: MaxLimit} {
			if got := l.Find(q); len(got.Requests) != want || got.Since.Sub(began) != 2500*time.Millisecond {
				t.Errorf("%+v: %d requests since %v, want %d", q, len(got.Requests), got.Since, want)
			}
		}
	})
}

func TestThresholdAndUsualTime(t *testing.T) {
	l := newLog()
	stopped, stop := context.WithCancel(t.Context())
	stop()
	l.Run(stopped, slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		cause readtrace.Cause
		trips int
		ms    time.Duration
		slow  bool
	}{
		{readtrace.Replication, 1, 239, false}, {readtrace.Replication, 1, 240, true}, {readtrace.Peer, 3, 420, false},
		{readtrace.LeaseHolders, 1, 140, false}, {readtrace.Disk, 3, 100, true}, {readtrace.Unaccounted, 3, 100, true},
	} {
		b := readtrace.Breakdown{RoundTrips: c.trips}
		b.Remote[c.cause] = c.ms * time.Millisecond
		if l.IsSlow(b.Remote.Sum()-l.UsualTime(&b)) != c.slow {
			t.Errorf("wrong for %+v", c)
		}
	}
	l.SetThreshold(0)
	if l.IsSlow(time.Hour) {
		t.Error("the threshold 0 does not disable the log")
	}
}

func TestRequestHasTheCollectionsOfItsTime(t *testing.T) {
	l := newLog()
	runtime.GC()
	l.Add(Request{Took: 100})
	early := l.Find(Query{}).Requests[0]
	l.Add(Request{Took: 100})
	logged, _ := l.flush()
	for i, r := range []Request{early, logged, l.Find(Query{}).Requests[0]} {
		if r.Runtime.Collections == 0 {
			t.Errorf("%d: %v", i, r.Runtime)
		}
	}
	periods := []period{
		{Runtime{90, 9, 9}, time.Unix(1, 0)}, {Runtime{5, 1, 1}, time.Unix(2, 0)}, {Runtime{3, 1, 2}, time.Unix(3, 0)},
	}
	if got := during(&Request{Ended: time.Unix(3, 0), Took: 1500}, periods); got != (Runtime{5, 2, 2}) {
		t.Errorf("got %v", got)
	}
}

func TestQuantile(t *testing.T) {
	of := func(counts ...uint64) *metrics.Float64Histogram {
		return &metrics.Float64Histogram{Counts: counts, Buckets: []float64{math.Inf(-1), 0.25, 0.5, math.Inf(1)}}
	}
	for q, want := range map[float64]Millis{0.5: 0, 0.99: 250, 1: 500} {
		if got := quantile(of(0, 0, 700), of(900, 99, 701), q); got != want {
			t.Errorf("quantile %v is %v, want %v", q, got, want)
		}
	}
}

func TestPagesHaveEveryRequestOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := []*Log{newLog(), newLog()}
		for i := range 72 {
			time.Sleep(time.Millisecond)
			logs[i%3/2].Add(Request{Status: i})
		}
		q, want := Query{Limit: 50}, 71
		for range 2 {
			for _, r := range q.Merge([]Report{logs[0].Find(q), logs[1].Find(q)}).Requests {
				if r.Status != want {
					t.Fatalf("got request %d, want %d", r.Status, want)
				}
				q.Before = r.Ended
				want--
			}
		}
		if want != -1 {
			t.Errorf("the pages end before request %d", want)
		}
	})
}

func TestANodeThatIsStartingDoesNotAnswerForItsFaults(t *testing.T) {
	log, q := newLog(), Query{Faults: true}
	if q.IsAnsweredBy(log.Find(q)) {
		t.Error("a report without counts is taken for an answer")
	}
	log.SetFaults(func() json.RawMessage { return json.RawMessage("[]") })
	if !q.IsAnsweredBy(log.Find(q)) {
		t.Error("a report with counts is not taken for an answer")
	}
}
