package cluster

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/shard"
)

func TestWatchdogTellsBusyCoresFromASlowDisk(t *testing.T) {
	for _, test := range []struct {
		name           string
		coreWait, took time.Duration
		want           shard.QuarantineCause
	}{
		{"slow disk", 100 * time.Microsecond, 300 * time.Millisecond, shard.SlowAppend},
		{"busy cores", 30 * time.Millisecond, 300 * time.Millisecond, ""},
		{"both", 30 * time.Millisecond, 900 * time.Millisecond, shard.SlowAppend},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &Node{config: Config{Clock: shard.SystemClock{}}, Host: shard.Host{Log: slog.New(slog.DiscardHandler), Started: time.Now()}}
			n.watch.begin(n)
			var appending atomic.Int64
			for range 10 {
				n.Contention.NoteCoreWait(test.coreWait)
				began := n.watch.Starts(&appending)
				time.Sleep(test.took)
				n.watch.Ends(&appending, began, func(p *shard.SlowDetector) *shard.Latencies { return &p.Appends })
			}
			if got, _ := n.watch.pacer.Check(time.Now()); got != test.want {
				t.Errorf("%s: the cause is %q, want %q", test.name, got, test.want)
			}
		})
	}
}
