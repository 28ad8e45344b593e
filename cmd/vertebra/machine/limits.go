package machine

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/consensus/pacing"
)

// limitsInterval is the time between two readings of the cgroup's limits.
const limitsInterval = 10 * time.Second

// limits holds what the cgroup and the machine allow. A zero field means no limit.
type limits struct {
	memory int64
	// cores is the CPU quota, rounded up.
	cores int
}

func readOwnLimits() limits {
	return limits{memory: memoryLimit(memorySources()...), cores: ownCgroups().cpuQuota()}
}

// Watcher reports limits that are below the minimum or below what a node has divided, and removes the spare processors
// when a CPU quota appears. [Budget.LimitResident] reacts to a lower memory limit.
// A Watcher is safe for concurrent use.
type Watcher struct {
	budget Budget
	cores  int
	log    *slog.Logger
	read   func() limits
	// current holds the limits that were last read. It is never nil.
	current atomic.Pointer[limits]
}

// NewWatcher returns a watcher for a node that has the given budget and shares out the given number of cores.
func NewWatcher(budget Budget, cores int, log *slog.Logger) *Watcher {
	w := &Watcher{budget: budget, cores: cores, log: log, read: readOwnLimits}
	w.current.Store(&limits{})
	return w
}

// Run follows the limits until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	for more := true; more; more = pacing.Sleep(ctx, limitsInterval) {
		w.update(w.read())
	}
}

// update stores new limits, and logs the warnings that they cause.
func (w *Watcher) update(now limits) {
	known := w.Warnings()
	if was := w.current.Swap(&now); was.cores == 0 && now.cores > 0 && os.Getenv("GOMAXPROCS") == "" {
		runtime.SetDefaultGOMAXPROCS() // drops the spare processors, and lets the runtime follow the quota
		limitProcessors(w.cores)
	}
	for _, text := range w.Warnings() {
		if !slices.Contains(known, text) {
			w.log.Warn("a resource limit is too low", "problem", text)
		}
	}
}

// Warnings describes the resources of which the node uses more than it is now allowed.
func (w *Watcher) Warnings() (texts []string) {
	now := w.current.Load()
	if now.memory > 0 && now.memory < MinMemory {
		texts = append(texts, fmt.Sprintf("the memory limit of %d MiB is below the minimum of %d MiB: "+
			"raise it, or the kernel may kill the node", now.memory>>20, MinMemory>>20))
	} else if w.budget.within(now.memory) != w.budget {
		texts = append(texts, fmt.Sprintf("the memory limit has fallen to %d MiB, below the budget of %d MiB: "+
			"restart the node to shrink its caches", now.memory>>20, w.budget.Total>>20))
	}
	if now.cores > 0 && now.cores < w.cores {
		texts = append(texts, fmt.Sprintf("the CPU quota has fallen to %d of the %d cores that the node shares out: "+
			"restart the node to reduce its background work", now.cores, w.cores))
	}
	return texts
}
