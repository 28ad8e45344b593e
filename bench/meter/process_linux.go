package meter

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// processCPU reads the process's CPU clock; see clock_getcpuclockid(3). The 10 ms ticks of /proc are too coarse for
// short turns.
func processCPU(pid int) (time.Duration, bool) {
	const schedulerClock = 2
	id := int32(^pid<<3 | schedulerClock)
	var t syscall.Timespec
	_, _, failed := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(id), uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano()), failed == 0
}

// PeakMemory returns the peak resident size of a process, or 0 if it is unknown.
func PeakMemory(pid int) int64 { return procNumber(pid, "status", "VmHWM:") << 10 }

// procNumber returns the number after name in a file of /proc.
func procNumber(pid int, file, name string) int64 {
	if pid == 0 {
		return 0
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0
	}
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 2 || fields[0] != name {
			continue
		}
		value, err := strconv.ParseInt(fields[1], 10, 64)
		if err != nil {
			return 0
		}
		return value
	}
	return 0
}
