package lease

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// HolderDuration is how long a holder counts a promise, from its request. A shorter promise would end before it could
	// be renewed between data centres, and a longer one would block writes for longer when a holder fails.
	HolderDuration = 320 * time.Millisecond
	// VoterDuration is how long a voter keeps a promise, from when it makes it. The margin allows for clock rates.
	VoterDuration = HolderDuration * 3 / 2
)

// Promise is a holder's record of a promise.
type Promise struct {
	Voter raft.ServerID
	// Asked is a time before the request was sent.
	Asked time.Time
	Floor uint64
}

// ValidAt reports whether the promise has not ended at now.
func (p Promise) ValidAt(now time.Time) bool { return Elapsed(p.Asked, now) < HolderDuration }

// Held has a replica's latest promise from each voter. It is immutable.
type Held []Promise

// With returns h with a promise added, unless it has a later one from that voter.
func (h Held) With(p Promise) Held {
	next := append(make(Held, 0, len(h)+1), p)
	for _, have := range h {
		switch {
		case have.Voter == p.Voter && have.Asked.After(p.Asked):
			return h
		case have.Voter != p.Voter && have.ValidAt(p.Asked):
			next = append(next, have)
		}
	}
	return next
}

// IsLease reports whether the replica on the server self had a lease when its members were read. The caller must obtain
// h, log and now in that order.
func (h Held) IsLease(self raft.ServerID, log Log, now time.Time) bool {
	reached := log.Reached()
	if reached < log.Erased { // a leader may still count what the erased replica acknowledged
		return false
	}
	if !log.Members.IsVisible(reached) && !h.isMajority(log.Members.EarlierVoters, self, reached, now) {
		return false
	}
	return h.isMajority(log.Members.Voters, self, reached, now)
}

func (h Held) isMajority(voters []raft.ServerID, self raft.ServerID, reached uint64, now time.Time) bool {
	missing := len(voters)/2 + 1
	if slices.Contains(voters, self) {
		missing--
	}
	for _, p := range h {
		if missing > 0 && p.Floor <= reached && slices.Contains(voters, p.Voter) && p.ValidAt(now) {
			missing--
		}
	}
	return missing == 0
}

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

// ReadIndex returns the index that must be visible before the leader serves a read without a lease, given the term
// that a majority has confirmed. It returns false if the replica does not lead that term.
//
// The index is the marker, because leases can keep a new leader's visible index below that of its predecessor.
func (t Tenure) ReadIndex(confirmed uint64) (index uint64, ok bool) {
	return t.Marker, t.Leading && t.Term == confirmed
}

// IsCurrent reports whether the replica leads, and its visible index covers all that earlier leaders made visible.
//
// If t was obtained after a lease was checked, no replica was then ahead of this one: a later leader shows nothing until
// the holder has its marker, and hence its term.
func (t Tenure) IsCurrent(visible uint64) bool { return t.Leading && visible >= t.Marker }
