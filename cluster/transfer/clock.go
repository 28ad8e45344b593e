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
	// Wait is the keepalive interval; the default is 2 s. It must be well below the transport's stream timeout.
	Wait time.Duration
	// Silence is the timeout for each read or write; the default is 10 s. A source whose disk takes this long to read
	// 256 KiB reports ErrStalled.
	Silence time.Duration
	// Patience is how long a source may send only keepalives; the default is 10 min. It guards against older releases
	// that do not detect a hung disk, and is long because a throttled source can take minutes per part.
	Patience time.Duration
}

func (t Timing) withDefaults() Timing {
	if t.Wait == 0 {
		t.Wait = 2 * time.Second
	}
	if t.Silence == 0 {
		t.Silence = 10 * time.Second
	}
	if t.Patience == 0 {
		t.Patience = 10 * time.Minute
	}
	return t
}
