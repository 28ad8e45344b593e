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

	scope scope
}

// scope selects the pending writes for which a leased reader waits.
type scope uint8

const (
	// scopeUsual is the slot for a view, and the whole shard for a search.
	scopeUsual scope = iota
	// scopeConflicts is the subject for a view, and the writes that could change the result for a search.
	scopeConflicts
	// scopeShard is the whole shard. It is never sent to another node.
	scopeShard
)

// forPeer returns f as another node may receive it.
func (f Freshness) forPeer() Freshness {
	if f.scope != scopeConflicts {
		f.scope = scopeUsual
	}
	return f
}
