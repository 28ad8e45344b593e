package drive

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// alarm wakes Go's scheduler, so that it runs the timers that have expired. An idle scheduler otherwise sleeps in its
// network poller for whole milliseconds. The zero value is ready for one goroutine, which must close it.
type alarm struct {
	// The poller watches timerfd. No goroutine reads it, because a busy scheduler checks its timers more often.
	timerfd *os.File
}

// set makes the alarm fire after d. If that fails, the timers are only less punctual.
func (a *alarm) set(d time.Duration) {
	if a.timerfd == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return
		}
		a.timerfd = os.NewFile(uintptr(fd), "alarm")
	}
	_ = unix.TimerfdSettime(int(a.timerfd.Fd()), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}, nil)
}

func (a *alarm) close() { _ = a.timerfd.Close() } // fails only if the alarm was never set
