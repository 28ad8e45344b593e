package transfer

import "time"

// Clock provides the time and timers. Tests substitute their own.
type Clock interface {
	Now() time.Time
	// After is time.After.
	After(d time.Duration) <-chan time.Time
}

type systemClock struct{}

func (systemClock) Now() time.Time                         { return time.Now() }
func (systemClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// Timing configures the detection of dead connections. Zero fields take their defaults.
type Timing struct {
	// KeepaliveInterval is the keepalive interval; the default is 2 s. It must be well below the transport's stream timeout.
	KeepaliveInterval time.Duration
	// IOTimeout is the timeout for each read or write; the default is 10 s. A source whose disk takes this long to read
	// 256 KiB reports ErrStalled.
	IOTimeout time.Duration
	// StallTimeout is how long a source may send only keepalives; the default is 10 min. It guards against older releases
	// that do not detect a hung disk, and is long because a throttled source can take minutes per part.
	StallTimeout time.Duration
}

func (t Timing) withDefaults() Timing {
	if t.KeepaliveInterval == 0 {
		t.KeepaliveInterval = 2 * time.Second
	}
	if t.IOTimeout == 0 {
		t.IOTimeout = 10 * time.Second
	}
	if t.StallTimeout == 0 {
		t.StallTimeout = 10 * time.Minute
	}
	return t
}
