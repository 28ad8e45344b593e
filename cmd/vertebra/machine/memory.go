package machine

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// gcPercent is the default GOGC. The block cache is outside the Go heap, so the live heap is only about 100 MB. At
// GOGC=100, a node under read load collects twice a second, which accounts for a third of a trace's p99 latency.
const gcPercent = 400

// LimitGarbage sets the garbage collector's target percentage and derives a memory limit from the available memory.
// GOGC and GOMEMLIMIT take precedence.
func LimitGarbage() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if all, err := memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)(); err == nil {
		debug.SetMemoryLimit(goMemory(all))
	}
}

// outsideGo is the allowance for memory outside the Go heap: the stores' caches and memtables.
const outsideGo = 256 << 20

// goMemory returns the Go memory limit for a process that may use all bytes. It reserves a tenth for the kernel and for
// growth between collections.
func goMemory(all uint64) int64 {
	all = min(all, math.MaxInt64)
	return max(int64(all/10*9)-outsideGo, int64(all/2))
}
