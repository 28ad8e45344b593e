package cluster

import (
	"testing"
	"time"

	"vertebra/cluster/membership"
)

func TestLoadOfCounters(t *testing.T) {
	at := time.Unix(1000, 0)
	before := counters{at: at, writes: 100, reads: 50, processor: time.Second}
	now := counters{at: at.Add(2 * time.Second), writes: 500, reads: 40, processor: 2 * time.Second}
	want := membership.Load{WritesPerSecond: 200, CPUPermille: 250}
	if got := now.load(before, 2); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := now.load(counters{}, 2); got != (membership.Load{}) {
		t.Errorf("the first look: %+v", got)
	}
}

// The load is gossiped when it changes, and periodically otherwise.
func TestLoadIsGossipedOnChange(t *testing.T) {
	at := time.Unix(1000, 0)
	var teller loadPublisher
	base := membership.Load{WritesPerSecond: 1000, ReadsPerSecond: 1000, CPUPermille: 500, DiskFreeBytes: 10 << 30}
	for _, step := range []struct {
		name  string
		after time.Duration
		edit  func(*membership.Load)
		want  bool
	}{
		{"the first", 0, func(*membership.Load) {}, true},
		{"the same", time.Second, func(*membership.Load) {}, false},
		{"about the same", time.Second, func(l *membership.Load) { l.WritesPerSecond, l.CPUPermille = 1100, 549 }, false},
		{"more writes", time.Second, func(l *membership.Load) { l.WritesPerSecond = 1300 }, true},
		{"back", time.Second, func(*membership.Load) {}, true},
		{"slow", 100 * time.Millisecond, func(l *membership.Load) { l.Slow = true }, true},
		{"and full", 100 * time.Millisecond, func(l *membership.Load) { l.Slow, l.ReadOnly = true, true }, true},
		{"well", 100 * time.Millisecond, func(*membership.Load) {}, true},
		{"less room", time.Second, func(l *membership.Load) { l.DiskFreeBytes = 7 << 30 }, true},
		{"long after", loadRefreshInterval, func(l *membership.Load) { l.DiskFreeBytes = 7 << 30 }, true},
	} {
		at = at.Add(step.after)
		load := base
		step.edit(&load)
		if got := teller.due(at, load); got != step.want {
			t.Errorf("%s: told %v", step.name, got)
		}
	}
}
