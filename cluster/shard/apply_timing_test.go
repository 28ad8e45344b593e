package shard

import (
	"testing"
	"time"
)

func TestSlowApplyCause(t *testing.T) {
	few := commandMix{all: 3, mutations: 3}
	for want, test := range map[string]struct {
		stalled, cpuDelay time.Duration
		mix               commandMix
	}{
		"write_stall":       {1500 * time.Millisecond, time.Second, few},
		"shard_maintenance": {0, 0, commandMix{all: 1}},
		"collection":        {0, 0, commandMix{all: 2, mutations: 1, collections: 1}},
		"large_batch":       {0, 0, commandMix{all: 9000, mutations: 9000}},
		"busy_cores":        {0, time.Second, few},
		"disk_reads":        {time.Millisecond, time.Millisecond, few},
	} {
		if got := slowApplyCause(2*time.Second, test.stalled, test.cpuDelay, test.mix); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
