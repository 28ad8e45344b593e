package lease

import "time"

const (
	// HolderDuration is how long the holder uses a lease, counted from its request. A shorter lease would expire before
	// it could be renewed between data centres, and a longer one would block writes for longer when a holder fails.
	HolderDuration = 320 * time.Millisecond
	// LeaderDuration is how long a leader honours a lease, counted from the grant. The margin allows for clock rates.
	LeaderDuration = HolderDuration * 3 / 2
)

// Held is the holder's record of a lease. It is immutable.
type Held struct {
	// Since is a time before the request was sent.
	Since time.Time
	// Term is the holder's term if it took the lease as the leader, and 0 otherwise.
	Term uint64
}

// ValidAt reports whether the lease has not expired at now. h may be nil.
func (h *Held) ValidAt(now time.Time) bool {
	return h != nil && Elapsed(h.Since, now) < HolderDuration
}

// Confirms reports whether a valid lease shows that no later leader has made an entry visible. Such a leader must wait
// until the lease expires or the holder has its log, and hence its term. The caller must obtain t after the read began.
func (h *Held) Confirms(t Tenure) bool { return t.Leading && t.Term == h.Term }

// Elapsed returns the larger of the monotonic and wall-clock intervals between two readings. Either alone can be too
// small: the monotonic clock stops during suspend, and the wall clock can be set back.
func Elapsed(from, to time.Time) time.Duration {
	return max(to.Sub(from), to.Round(0).Sub(from.Round(0)))
}

// Tenure is a replica's state of leadership.
type Tenure struct {
	// Leading means that the replica leads Term, and has applied the entry at Marker, which it appended in that term.
	Leading      bool
	Term, Marker uint64
}

// ReadIndex returns the index that must be visible before the leader serves a read or takes a lease, given the term
// that a majority has confirmed. It returns false if the replica does not lead that term.
//
// The index is the marker, because earlier leases can keep a new leader's visible index below that of its predecessor.
func (t Tenure) ReadIndex(confirmed uint64) (index uint64, ok bool) {
	return t.Marker, t.Leading && t.Term == confirmed
}

// IsCurrent reports whether the replica leads, and its visible index covers all that earlier leaders made visible.
func (t Tenure) IsCurrent(visible uint64) bool { return t.Leading && visible >= t.Marker }
