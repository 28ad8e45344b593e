package machine

import (
	"os"
	"runtime"
)

// spareProcessors is how many processors Go gets beyond the number of cores.
const spareProcessors = 2

// AddSpareProcessors raises GOMAXPROCS above the number of cores, and returns that number. Go polls the network promptly
// only from an idle processor, so without spare ones a request waits for as long as background work occupies them all.
//
// It changes nothing if GOMAXPROCS is set, or under a CPU quota, where more threads would get the process throttled.
func AddSpareProcessors() (cores int) {
	cores, spare := divideProcessors(runtime.GOMAXPROCS(0), runtime.NumCPU(), ownCgroups().cpuQuota())
	if os.Getenv("GOMAXPROCS") == "" && spare > 0 {
		runtime.GOMAXPROCS(cores + spare)
	}
	return cores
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
