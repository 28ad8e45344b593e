//go:build !linux

package drive

import "time"

// setAlarm does nothing, so Go's timers alone pace the arrivals.
func setAlarm(time.Duration) (release func()) { return func() {} }
