package machine

import "github.com/prometheus/procfs"

// spareShare is the part of a large machine's cores that must be idle. Below that, or below one core, a request often
// finds every core busy.
const spareShare = 0.25

// CoresAreBusy returns a function that reports whether the machine has had no cores to spare since its previous call. It
// counts the work of all processes, and the time that a hypervisor has taken. The function is not safe for concurrent use,
// and reports false on a system without Linux's statistics.
func CoresAreBusy() func() bool {
	var before procfs.CPUStat
	return func() bool {
		proc, err := procfs.NewDefaultFS()
		if err != nil {
			return false
		}
		stat, err := proc.Stat()
		if err != nil {
			return false
		}
		busy := wereBusy(before, stat.CPUTotal, len(stat.CPU))
		before = stat.CPUTotal
		return busy
	}
}

// wereBusy reports whether too few of the cores were idle between two readings of their total times.
func wereBusy(before, after procfs.CPUStat, cores int) bool {
	idle := idleSeconds(after) - idleSeconds(before)
	total := idle + busySeconds(after) - busySeconds(before)
	return idle < total*max(spareShare, 1/float64(cores))
}

func idleSeconds(s procfs.CPUStat) float64 { return s.Idle + s.Iowait }

// busySeconds omits the time of guests, which User and Nice include.
func busySeconds(s procfs.CPUStat) float64 {
	return s.User + s.Nice + s.System + s.IRQ + s.SoftIRQ + s.Steal
}
