package system

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/machine"
)

// Every thread of a node has the configured timer slack, including Go's sysmon thread.
func TestTimerSlack(t *testing.T) {
	if runtime.NumCPU() > machine.MaxSlackCores {
		t.Skip("a node keeps the default slack on a large machine")
	}
	t.Parallel()
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", p.PID()))
	if err != nil || len(threads) == 0 {
		t.Fatalf("threads: %v, %v", threads, err)
	}
	for _, thread := range threads {
		written, err := os.ReadFile(filepath.Join("/proc", filepath.Base(thread), "timerslack_ns"))
		if os.IsNotExist(err) { // a thread that has ended
			continue
		}
		if err != nil {
			t.Skipf("the kernel does not tell: %v", err)
		}
		if slack, err := strconv.Atoi(strings.TrimSpace(string(written))); time.Duration(slack) != machine.TimerSlack {
			t.Errorf("thread %s has %v, %v", filepath.Base(thread), time.Duration(slack), err)
		}
	}
}
