package machine

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/dustin/go-humanize"
)

// gcPercent is how much the heap may grow between two collections. A node's live heap is small and its garbage is not,
// so with the default of 100 it would collect twice a second, which shows in the p99 of searches.
const gcPercent = 400

const (
	// MinMemory is the smallest memory budget.
	MinMemory = 256 << 20
	// assumedMemory is the budget on a machine that does not report its memory.
	assumedMemory = 4 << 30
	// logMemTables is the most that the memtables of the raft log take.
	logMemTables = 32 << 20
)

// Budget divides a node's memory. All sizes are in bytes.
type Budget struct {
	Total int64
	// Cache is for the store's blocks and records. MemTable is the size of each of its four memtables.
	Cache, MemTable int64
	// Bodies limits the request bodies in memory, and Responses the unread responses. Both are on the Go heap.
	Bodies, Responses int64
	// Go is the soft limit of the Go runtime.
	Go int64
}

// NewBudget divides total bytes. If total is 0 or exceeds the memory limit, it uses nine tenths of that limit, which is
// the least of the cgroup's limits and the machine's memory.
func NewBudget(total int64) Budget {
	return divide(chooseTotal(total, memoryLimit(memorySources()...)), storeOutsideHeap)
}

func memorySources() []memlimit.Provider {
	return []memlimit.Provider{memlimit.FromCgroup, ownCgroups().memoryHigh, memlimit.FromSystem}
}

// memoryLimit returns the smallest limit that a source reports, or 0 if none does.
func memoryLimit(sources ...memlimit.Provider) int64 {
	var least uint64
	for _, source := range sources {
		if limit, err := source(); err == nil {
			least = lowerLimit(least, min(limit, math.MaxInt64))
		}
	}
	return int64(least)
}

// chooseTotal returns the budget for a setting and a limit, either of which may be 0. The default leaves a tenth of the
// limit to the kernel.
func chooseTotal(setting, limit int64) int64 {
	switch {
	case limit == 0:
		return cmp.Or(setting, assumedMemory)
	case setting == 0 || setting > limit:
		return max(limit/10*9, MinMemory)
	}
	return setting
}

// within returns the budget of a running node under a limit, which may be 0. Only Go's part can still shrink.
func (b Budget) within(limit int64) Budget {
	if total := chooseTotal(b.Total, limit); total < b.Total {
		b.Total, b.Go = total, int64(float64(b.Go)*float64(total)/float64(b.Total))
	}
	return b
}

// divide gives the cache an eighth of the budget, and up to a quarter of a medium one. A small budget is needed for the
// heap, and with a large one the kernel caches the same blocks in compressed form in whatever memory stays unused.
func divide(total int64, storeOutsideHeap bool) Budget {
	b := Budget{Total: total, Cache: max(min((total-512<<20)/4, 2<<30), total/8)}
	b.MemTable = max(min(total/32, 64<<20), min(total/256, 256<<20)) // larger ones save compactions during a load
	b.Bodies = min(total/8, 256<<20)
	b.Responses = max(b.Bodies, 128<<20) // the largest response must fit
	b.Go = total - total/8               // Go does not count the program's code or the mapped files of the search index
	if storeOutsideHeap {
		// An eighth of the cache holds records on the heap. Memtables beyond two take their space from the cache.
		// The C allocator's fragmentation adds up to half.
		b.Go -= (b.Cache - b.Cache/8 + 2*b.MemTable + logMemTables) * 3 / 2
	}
	return b
}

// Requests returns how many reads, and how many writes, may be in progress. The queues of writes follow that number.
func (b Budget) Requests() int { return int(min(b.Total/(512<<10), 4096)) }

// LimitGarbage configures the garbage collector for the budget. It leaves GOGC and GOMEMLIMIT alone if they are set.
func (b Budget) LimitGarbage() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(b.Go)
	}
}

// LimitPages makes a process with a small budget use small pages. A huge page stays resident as a whole when most of it
// has been freed, which wastes tens of MiB.
func (b Budget) LimitPages() {
	if b.Total < 2*MinMemory {
		disableHugePages()
	}
}

// ParseMemory returns the bytes of a --memory setting, or 0 if it is empty.
func ParseMemory(setting string) (int64, error) {
	if setting == "" {
		return 0, nil
	}
	bytes, err := humanize.ParseBytes(setting)
	if err != nil || bytes < MinMemory || bytes > 16<<40 {
		return 0, fmt.Errorf("%q is not a size between 256MiB and 16TiB", setting)
	}
	return int64(bytes), nil
}
