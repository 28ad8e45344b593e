package cluster_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// In simulated time, work takes no time, as on a machine with cores to spare. Writers of different patients in dc3 use
// leaders in dc1, on nodes that are configured with the 8 cores of the capacity plan.
func TestForwardedWritesGrowWithTheirWriters(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		f := startFarReader(t, 3, func(c *cluster.Config) { c.Cores, c.CacheBytes = 8, 512<<20 })
		const writers, period = 1500, 600 * time.Millisecond
		var mu sync.Mutex
		var all sync.WaitGroup
		var done int
		var longest time.Duration
		failures := map[string]int{}
		began := time.Now()
		for w := range writers {
			all.Go(func() {
				ThinkTime(t, 50*time.Millisecond)
				for n := 0; time.Since(began) < period; n++ {
					subject, sent := record.Subject(fmt.Sprint("p", w, "-", n)), time.Now()
					_, err := f.reader.Update(t.Context(), subject, record.RequestID{}, Put(subject, "name", "town"))
					mu.Lock()
					longest = max(longest, time.Since(sent))
					if err != nil {
						failures[err.Error()]++
					} else if time.Since(began) <= period {
						done++
					}
					mu.Unlock()
					if err != nil {
						Pause(t, time.Second) // as Retry-After asks
					}
				}
			})
		}
		all.Wait()
		rate := float64(done) / period.Seconds()
		t.Logf("%d writers: %.0f writes a second, the longest in %v; failures: %v", writers, rate, longest, failures)
		if least := float64(writers) / 0.150; len(failures) > 0 || rate < least {
			t.Errorf("want no failures, and the %.0f writes a second that 150 ms for each allows", least)
		}
	})
}
