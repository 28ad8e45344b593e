package base

import (
	"time"

	"vertebra/storage/record"
)

// Level is the consistency level of a read.
type Level uint8

// The consistency levels.
const (
	// Linearizable reads see every write acknowledged before they began. This is the default.
	Linearizable Level = iota
	// Bounded reads are at most Freshness.MaxAge out of date.
	Bounded
	// Positioned reads see at least Freshness.Position, with no bound on staleness.
	Positioned
)

// Freshness is a read's consistency requirement. The zero value is linearizable. Position applies at every level, so a
// Bounded read must satisfy both Position and MaxAge.
type Freshness struct {
	Level    Level
	MaxAge   time.Duration
	Position Position
	// OwnClock measures MaxAge by the node's own clocks alone; see [Recent].
	OwnClock bool
	// UnlessLeaderless accepts the local replica at any age while the shard has no leader. It applies only to views.
	UnlessLeaderless bool
	// Local is for a reader that needs this node's own state. It then gets a remote view only if no local replica serves.
	Local bool
	// If set, the reader needs only these tables of the control group, and always gets a local view.
	Tables []record.Table
}

// Recent returns the freshness of the node's own look-ups and jobs, which accept data up to maxAge old. The time for which
// a hypervisor pauses the node counts only once the node has noticed it, so they stay local on every machine. A bound
// that a client has asked for must not use it.
func Recent(maxAge time.Duration) Freshness {
	return Freshness{Level: Bounded, MaxAge: maxAge, OwnClock: true}
}

const (
	// PauseMemory is how long a node distrusts its own look-ups after a pause. By then, all that it had read with a bound
	// of up to this age has expired.
	PauseMemory = 2 * time.Second
	// LongestUnseenPause is the most by which pauses within PauseMemory can delay a node's clocks without being noticed.
	LongestUnseenPause = 100 * time.Millisecond
)

// AgeUnknown is the age of a view whose staleness has no known bound.
const AgeUnknown time.Duration = -1

// Older returns the greater of two ages, or AgeUnknown if either is unknown.
func Older(a, b time.Duration) time.Duration {
	if a == AgeUnknown || b == AgeUnknown {
		return AgeUnknown
	}
	return max(a, b)
}
