package lease

import (
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Timing is how a node measures its leases and the age of its replicas.
//
// A hypervisor stops a machine's clocks while it pauses or migrates it. No message can reveal that, because one that
// has waited through the pause looks like a new one. The node therefore needs a clock outside the machine, or must rely
// only on voters that pause with it.
type Timing uint8

const (
	// OwnClocks is for a machine whose clocks keep running.
	OwnClocks Timing = iota
	// OutsideClock also reads a clock outside the machine.
	OutsideClock
	// SameKernel uses the machine's own clocks, but only in shards for which [Members.HasMajority] holds among the
	// servers on the node's kernel. No write can be acknowledged while those are paused.
	SameKernel
)

// ChooseTiming returns the timing for a machine. virtual must be set unless the machine is known to have no hypervisor,
// and countsPauses is the operator's statement that its clocks keep running.
func ChooseTiming(virtual, hasOutsideClock, countsPauses bool) Timing {
	switch {
	case hasOutsideClock: // it also suggests that there is a hypervisor, which may hide itself
		return OutsideClock
	case !virtual, countsPauses:
		return OwnClocks
	}
	return SameKernel
}

// HasMajority reports whether the server self and some others include a majority of the voters.
func (m Members) HasMajority(self raft.ServerID, others []raft.ServerID) bool {
	included := 0
	for _, voter := range m.Voters {
		if voter == self || slices.Contains(others, voter) {
			included++
		}
	}
	return included > len(m.Voters)/2
}

// Instant is a reading of the clocks by which a node measures.
type Instant struct {
	// Own has the machine's monotonic and wall clocks.
	Own time.Time
	// Outside is the outside clock, since 1970. It is 0 if that was not read, and [Unreadable] if reading it failed.
	Outside time.Duration
	// Series identifies the readings of the outside clock that can be compared with this one.
	Series uint32
}

const (
	// Unreadable is the value of Instant.Outside after an error.
	Unreadable time.Duration = -1
	// Forever is an interval that could not be measured. It exceeds every limit.
	Forever time.Duration = math.MaxInt64
	// readingSlack allows for the time between the readings of one Instant.
	readingSlack = 20 * time.Millisecond
)

// Elapsed returns the largest of the intervals between two readings. Each alone can be too small: the monotonic clock
// stops during suspend, the wall clock can be set back, and a hypervisor stops both.
//
// The outside clock counts only if to has a reading of it. If that clock has failed, been replaced or stepped
// backwards, as it may in a migration, the length of a pause is unknown and the result is [Forever].
func Elapsed(from, to Instant) time.Duration {
	monotonic := to.Own.Sub(from.Own)
	own := max(monotonic, to.Own.Round(0).Sub(from.Own.Round(0)))
	if to.Outside == 0 {
		return own
	}
	if from.Outside <= 0 || to.Outside < 0 || from.Series != to.Series {
		return Forever
	}
	outside := to.Outside - from.Outside
	least := monotonic/3*2 - readingSlack // no clock runs over 1.5 times as fast as another
	if outside < max(least, 0) {
		return Forever
	}
	return max(own, outside)
}
