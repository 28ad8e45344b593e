package harness

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// leaveIdleTime lets a process use only the CPU time that no other wants. Its later threads inherit that.
func leaveIdleTime(pid int) error {
	changed := map[string]bool{}
	// A thread may start another before it has been changed, so the last pass must find no new one.
	for found := true; found; {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			return err
		}
		found = false
		for _, thread := range threads {
			if changed[thread.Name()] {
				continue
			}
			changed[thread.Name()], found = true, true
			id, err := strconv.Atoi(thread.Name())
			if err != nil {
				return err
			}
			err = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_IDLE, Nice: 19}, 0)
			if err != nil && !errors.Is(err, unix.ESRCH) { // the thread may have ended
				return fmt.Errorf("harness: lowering the priority of process %d: %w", pid, err)
			}
		}
	}
	return nil
}
