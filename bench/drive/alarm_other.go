//go:build !linux

package drive

import "time"

// alarm does nothing, so Go's timers alone pace the arrivals.
type alarm struct{}

func (*alarm) set(time.Duration) {}

func (*alarm) close() {}
