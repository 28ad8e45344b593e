//go:build !race

package machine

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"unsafe"
)

// New heap memory is advised for huge pages and is never resident until used, even if the heap ends with freed memory.
// The test needs a fresh heap, so it runs in a child process. It excludes the race detector, whose shadow memory would
// be resident.
func TestHugeHeap(t *testing.T) {
	enabled, err := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	if err != nil || !strings.Contains(string(enabled), "[madvise]") {
		t.Skipf("skipped: the kernel does not give huge pages to who asks: %q, %v", enabled, err)
	}
	const inside = "VERTEBRA_TEST_HUGE_HEAP"
	if os.Getenv(inside) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestHugeHeap$")
		child.Env = append(os.Environ(), inside+"=1", "GOGC=off") // a collection in the background would shift the layout
		if text, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, text)
		}
		return
	}
	// The first block leaves room for the runtime's own allocations, so that nothing follows the second.
	for _, size := range []int{4 << 20, 8 << 20} {
		runtime.KeepAlive(make([]byte, size))
		runtime.GC()
	}
	before := peakResidentKB(t)
	AdviseHugePages()
	if grown := peakResidentKB(t) - before; grown > heapBytes>>10>>3 {
		t.Errorf("the peak of the resident memory grew by %d KB", grown)
	}
	grown := make([]byte, 64<<20)
	if flags := flagsOf(t, uintptr(unsafe.Pointer(&grown[len(grown)/2]))); !strings.Contains(flags, " hg") {
		t.Errorf("new memory of the heap has the flags %q, want hg among them", flags)
	}
}

func peakResidentKB(t *testing.T) (kb int) {
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\nVmHWM:")
	if _, err := fmt.Sscan(rest, &kb); err != nil {
		t.Fatal(err)
	}
	return kb
}

// flagsOf returns the kernel's flags of the mapping that an address is in.
func flagsOf(t *testing.T, address uintptr) string {
	text, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	inside := false
	for line := range strings.Lines(string(text)) {
		var low, high uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x ", &low, &high); n == 2 {
			inside = low <= address && address < high
		}
		if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && inside {
			return flags
		}
	}
	t.Fatal("the address is nowhere")
	return ""
}
