package machine

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/prometheus/procfs"

	"vertebra/consensus/pacing"
)

// residentInterval is the time between two adjustments of Go's memory limit.
const residentInterval = 2 * time.Second

// usage is a measurement of the process's memory, in bytes.
type usage struct {
	// outside is the resident memory that Go does not manage: the C allocator's, the code and mapped files.
	outside int64
	// live is the part of the heap that the last collection kept.
	live int64
}

// LimitResident lowers Go's memory limit whenever the memory outside Go exceeds its part of the budget, until ctx ends.
// That part is only an estimate, because it depends on fragmentation and on the size of the search index.
// LimitResident returns at once if GOMEMLIMIT is set or the system has no /proc.
func (b Budget) LimitResident(ctx context.Context) {
	self, err := procfs.Self()
	if err != nil || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	for pacing.Sleep(ctx, residentInterval) {
		if stat, err := self.Stat(); err == nil {
			if limit := b.goLimit(usageOf(int64(stat.ResidentMemory()))); limit != debug.SetMemoryLimit(-1) {
				debug.SetMemoryLimit(limit)
			}
		}
	}
}

// goLimit returns the limit that leaves a sixteenth of the budget free, for growth between two measurements. It stops at
// twice the live heap or half of b.Go: below that, collecting garbage would take the cores from requests, whereas the
// kernel can reclaim mapped files cheaply.
func (b Budget) goLimit(u usage) int64 {
	return min(b.Go, max(b.Total-b.Total/16-u.outside, 2*u.live, b.Go/2))
}

func usageOf(resident int64) usage {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(samples)
	managed := int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
	return usage{outside: resident - managed, live: int64(samples[2].Value.Uint64())}
}
