package harness

import (
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLeaveIdleTime(t *testing.T) {
	waiting := exec.CommandContext(t.Context(), "cat")
	input, err := waiting.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := waiting.Start(); err != nil {
		t.Fatal(err)
	}
	defer waiting.Wait()
	defer input.Close()

	if err := leaveIdleTime(waiting.Process.Pid); err != nil {
		t.Fatal(err)
	}
	got, err := unix.SchedGetAttr(waiting.Process.Pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got.Policy != unix.SCHED_IDLE {
		t.Errorf("got the policy %d, want %d", got.Policy, unix.SCHED_IDLE)
	}
}
