package outside

import (
	"context"
	"errors"
	"time"
)

// Clock is a clock outside the machine. It is safe for concurrent use.
type Clock interface {
	// Read returns a reading that was taken after the call began. It fails if that takes longer than patience.
	Read(ctx context.Context, patience time.Duration) (Reading, error)
	// Floor returns a time that the clock has reached, or the reason why it cannot be read at present. It does not block.
	Floor() (Reading, error)
}

// Reading is the time of a [Clock].
type Reading struct {
	// Time is the time since 1970. It is positive.
	Time time.Duration
	// Series identifies the readings that can be compared with this one.
	Series uint32
}

// Device is the clock of a hypervisor's host. The function must not block.
type Device func() (time.Time, error)

// Read implements Clock.
func (d Device) Read(context.Context, time.Duration) (Reading, error) { return d.Floor() }

// Floor implements Clock.
func (d Device) Floor() (Reading, error) {
	now, err := d()
	if err != nil {
		return Reading{}, err
	}
	return readingAt(now)
}

func readingAt(t time.Time) (Reading, error) {
	if t.Unix() <= 0 {
		return Reading{}, errors.New("the clock is not set")
	}
	return Reading{Time: time.Duration(t.UnixNano())}, nil
}
