package health

import (
	"testing"
	"time"
)

func TestLinkIsQueued(t *testing.T) {
	const ms = time.Millisecond
	var b Baseline
	now := time.Unix(0, 0)
	for _, step := range []struct {
		name             string
		after, roundTrip time.Duration
		want             bool
	}{
		{"the first sample", 0, 72 * ms, false},
		{"a shorter one", time.Second, 70 * ms, false},
		{"jitter", time.Second, 80 * ms, false},
		{"a queue", time.Second, 83 * ms, true},
		{"a queue that lasts", 9 * time.Minute, 100 * ms, true},
		{"a longer route", 2 * time.Minute, 100 * ms, false},
	} {
		now = now.Add(step.after)
		if got := b.LinkIsQueued(now, step.roundTrip); got != step.want {
			t.Errorf("%s: got %t", step.name, got)
		}
	}
}

func TestDiskIsQueued(t *testing.T) {
	const ms = time.Millisecond
	var b Baseline
	var appends Latencies
	now := time.Unix(0, 0)
	for _, step := range []struct {
		name  string
		count int
		took  time.Duration
		want  bool
	}{
		{"the usual latency", 10, ms, false},
		{"a little more", 10, 4 * ms, false},
		{"one hiccup", 1, time.Second, false},
		{"a queue", 10, 5 * ms, true},
		{"no appends", 0, 0, false},
	} {
		since := now
		now = now.Add(time.Second)
		for range step.count {
			appends.Add(now, step.took)
		}
		if got := b.DiskIsQueued(now, since, &appends); got != step.want {
			t.Errorf("%s: got %t", step.name, got)
		}
	}
}
