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
	cores = min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	if os.Getenv("GOMAXPROCS") == "" && cores == runtime.NumCPU() {
		runtime.GOMAXPROCS(cores + spareProcessors)
	}
	return cores
}
