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
	// outside is the resident memory that Go does not manage and the kernel cannot drop, such as the C allocator's.
	outside int64
	// live is the part of the heap that the last collection kept.
	live int64
}

// LimitResident adjusts Go's memory limit until ctx ends. It lowers the limit while the cgroup allows less than the
// budget, or the memory outside Go exceeds its part of the budget. That part is only an estimate, because it depends on
// fragmentation. It also spaces out the collections of a small heap, unless GOGC is set. LimitResident returns at once
// if GOMEMLIMIT is set.
func (b Budget) LimitResident(ctx context.Context) { b.limitResident(ctx, readOwnLimits) }

func (b Budget) limitResident(ctx context.Context, read func() limits) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	allowed, readAt := b, time.Now()
	percent := gcPercent
	for pacing.Sleep(ctx, residentInterval) {
		if time.Since(readAt) >= limitsInterval {
			allowed, readAt = b.within(read().memory), time.Now()
		}
		used := usageOf(unreclaimable())
		if limit := allowed.goLimit(used); limit != debug.SetMemoryLimit(-1) {
			debug.SetMemoryLimit(limit)
		}
		if wanted := allowed.growthPercent(used); wanted != percent && os.Getenv("GOGC") == "" {
			percent = wanted
			debug.SetGCPercent(percent)
		}
	}
}

// unreclaimable returns the resident memory without the mapped files, which the kernel drops when memory is short. It
// returns 0 if the system has no /proc.
func unreclaimable() int64 {
	self, err := procfs.Self()
	if err != nil {
		return 0
	}
	status, err := self.NewStatus()
	if err != nil {
		return 0
	}
	return int64(status.RssAnon + status.RssShmem)
}

// goLimit returns the limit that leaves a sixteenth of the budget free, for growth between two measurements. It stops at
// twice the live heap or half of b.Go: below that, collecting garbage would take the cores from requests.
//
// For the same reason, a heap that fills a third of b.Go may use the reserve that fragmentation has not needed.
func (b Budget) goLimit(u usage) int64 {
	most := b.Go
	if u.outside > 0 { // otherwise it is unknown
		most = max(most, min(3*u.live, b.Total-b.Total/8-u.outside))
	}
	return min(most, max(b.Total-b.Total/16-u.outside, 2*u.live, b.Go/2))
}

// growthPercent returns how much the heap may grow between two collections. Reads are slow during each, so a small heap
// may gather as much garbage as the budget can easily spare.
func (b Budget) growthPercent(u usage) int {
	const mostGarbage, maxPercent = 512 << 20, 2000
	garbage := min(b.Go/16, mostGarbage)
	return int(min(max(100*(garbage/max(u.live, 1)), gcPercent), maxPercent))
}

func usageOf(resident int64) usage {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(samples)
	managed := int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
	return usage{outside: resident - managed, live: int64(samples[2].Value.Uint64())}
}
