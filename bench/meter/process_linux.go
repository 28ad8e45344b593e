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

// processCPU asks the clock that the kernel keeps for each process (clock_getcpuclockid(3)):
// /proc counts in ticks of 10 ms, which is one per cent of a turn of a second.
func processCPU(pid int) (time.Duration, bool) {
	const schedulerClock = 2
	id := int32(^pid<<3 | schedulerClock)
	var t syscall.Timespec
	_, _, failed := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(id), uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano()), failed == 0
}

// PeakMemory is the largest resident set that a process has had; 0 where it cannot be told.
func PeakMemory(pid int) int64 { return procNumber(pid, "status", "VmHWM:") << 10 }

// procNumber returns the first number behind a name in a file of /proc.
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
