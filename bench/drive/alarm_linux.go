package drive

import (
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// alarms holds the unused timerfds, as files that Go's network poller watches. The garbage collector closes them.
var alarms sync.Pool

// setAlarm wakes Go's scheduler after d, so that it runs the timers that have expired. An idle scheduler otherwise
// sleeps in its network poller for whole milliseconds. If the alarm cannot be set, the timers are only less punctual.
//
// No goroutine reads the timerfd, because a busy scheduler checks its timers more often than its poller.
func setAlarm(d time.Duration) (release func()) {
	alarm, ok := alarms.Get().(*os.File)
	if !ok {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return func() {}
		}
		alarm = os.NewFile(uintptr(fd), "alarm")
	}
	_ = unix.TimerfdSettime(int(alarm.Fd()), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}, nil)
	return func() { alarms.Put(alarm) }
}
