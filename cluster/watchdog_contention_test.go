package cluster

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/health"
)

func TestWatchdogDistinguishesBusyCoresFromASlowDisk(t *testing.T) {
	for _, test := range []struct {
		name           string
		coreWait, took time.Duration
		want           health.QuarantineCause
	}{
		{"slow disk", 100 * time.Microsecond, 300 * time.Millisecond, health.SlowAppend},
		{"busy cores", 30 * time.Millisecond, 300 * time.Millisecond, ""},
		{"both", 30 * time.Millisecond, 900 * time.Millisecond, health.SlowAppend},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDiskMonitor(&Config{Logger: slog.New(slog.DiscardHandler)}, nil)
			for range 30 {
				d.recordCoreWait(test.coreWait)
				time.Sleep(test.took)
				d.RecordAppend(time.Now(), test.took)
				d.assess(time.Now(), waits{})
			}
			if got := d.assess(time.Now(), waits{}); got != test.want {
				t.Errorf("%s: the cause is %q, want %q", test.name, got, test.want)
			}
		})
	}
}

func TestSaturationNeedsLastingWaits(t *testing.T) {
	var c contention
	for _, step := range []struct {
		name  string
		ticks int
		wait  time.Duration
		want  bool
	}{
		{"a pause", 2, time.Second, false},
		{"light load", 100, saturatedWait - 1, false},
		{"heavy load", 8, saturatedWait, true},
		{"a lull", saturatedTicks, 0, true},
		{"idle", 8, 0, false},
	} {
		for range step.ticks {
			c.noteCoreWait(step.wait)
		}
		if c.isSaturated() != step.want {
			t.Errorf("%s: saturated is %v", step.name, !step.want)
		}
	}
}
