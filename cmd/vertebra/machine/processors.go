package machine

import (
	"os"
	"runtime"
)

// spareProcessors is how many processors Go gets beyond the number of cores.
const spareProcessors = 2

// SetProcessors sets GOMAXPROCS a little above the number of cores, and returns that number, which is at most limit
// unless limit is 0. Go polls the network promptly only from an idle processor, so without spare ones a request waits
// for as long as background work occupies them all.
//
// It changes nothing if GOMAXPROCS is set. It adds nothing to a CPU quota, because the process would be throttled.
func SetProcessors(limit int) (cores int) {
	cores, spare := divideProcessors(runtime.GOMAXPROCS(0), runtime.NumCPU(), ownCgroups().cpuQuota())
	if limit > 0 {
		cores = min(cores, limit)
	}
	switch {
	case os.Getenv("GOMAXPROCS") != "":
	case spare > 0:
		runtime.GOMAXPROCS(cores + spare)
	default:
		limitProcessors(cores)
	}
	return cores
}

// limitProcessors lowers GOMAXPROCS to what the cores need. On a busy host, further threads would wait in the kernel,
// where the admission of requests cannot see them.
func limitProcessors(cores int) {
	if runtime.GOMAXPROCS(0) > cores+spareProcessors {
		runtime.GOMAXPROCS(cores + spareProcessors)
	}
}

// divideProcessors returns the numbers of cores and of spare processors, given Go's choice of GOMAXPROCS, the number of
// CPUs, and the quota or 0. Go never chooses fewer than two, so its choice does not reveal every quota.
func divideProcessors(chosen, cpus, quota int) (cores, spare int) {
	switch cores = min(chosen, cpus); {
	case quota > 0:
		return min(cores, quota), 0
	case cores < cpus:
		return cores, 0
	}
	return cores, spareProcessors
}
