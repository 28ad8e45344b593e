package alarm

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Alarm wakes Go's scheduler, so that it runs the timers that have expired. The zero value is ready for one goroutine at
// a time, and must be closed.
type Alarm struct {
	// The poller watches timerfd. No goroutine reads it, because a busy scheduler checks its timers more often.
	timerfd *os.File
}

// Set makes the alarm fire after d. Call it after starting a timer of that duration, which has then expired when the
// alarm fires. If it fails, the timer is only less punctual.
func (a *Alarm) Set(d time.Duration) {
	if a.timerfd == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return
		}
		a.timerfd = os.NewFile(uintptr(fd), "alarm")
	}
	_ = unix.TimerfdSettime(int(a.timerfd.Fd()), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}, nil)
}

// Close releases the alarm. It may be called more than once.
func (a *Alarm) Close() { _ = a.timerfd.Close() } // fails only if the alarm is not open
