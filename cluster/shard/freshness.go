package shard

import "time"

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
}
