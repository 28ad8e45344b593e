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
	Asked Instant
	Floor uint64
}

// ValidAt reports whether the promise has not ended at now.
func (p Promise) ValidAt(now Instant) bool { return Lasts(&p.Asked, now) }

// Held has a replica's latest promise from each voter, newest first. It is immutable.
type Held []Promise

// With returns h with a promise added, unless it has a later one from that voter.
func (h Held) With(p Promise) Held {
	next := append(make(Held, 0, len(h)+1), p)
	for _, have := range h {
		later := have.Asked.Own.After(p.Asked.Own)
		switch {
		case have.Voter == p.Voter && later:
			return h
		case have.Voter != p.Voter && (later || have.ValidAt(p.Asked)):
			next = append(next, have)
		}
	}
	slices.SortFunc(next, func(a, b Promise) int { return b.Asked.Own.Compare(a.Asked.Own) })
	return next
}

// IsLease reports whether the replica on the server self had a lease when its members were read. The caller must obtain
// h, log and now in that order.
func (h Held) IsLease(self raft.ServerID, log Log, now Instant) bool {
	since, enough := h.Since(self, log)
	return enough && Lasts(since, now)
}

// Since reports whether the replica on the server self has enough promises for a lease, whatever their age. If so, it
// returns when the oldest of those that it needs was requested, or nil for a sole voter, which needs none.
//
// The leases of several replicas all last if the earliest of these times does, so one reading of the clocks serves them.
func (h Held) Since(self raft.ServerID, log Log) (since *Instant, enough bool) {
	reached := log.Reached()
	if reached < log.Erased { // a leader may still count what the erased replica acknowledged
		return nil, false
	}
	since, enough = h.majority(log.Members.Voters, self, reached)
	if log.Members.IsVisible(reached) {
		return since, enough
	}
	earlierSince, earlierEnough := h.majority(log.Members.EarlierVoters, self, reached)
	return Earlier(since, earlierSince), enough && earlierEnough
}

// majority is like Since for one set of voters.
func (h Held) majority(voters []raft.ServerID, self raft.ServerID, reached uint64) (since *Instant, enough bool) {
	missing := len(voters)/2 + 1
	if slices.Contains(voters, self) {
		missing--
	}
	for i := 0; i < len(h) && missing > 0; i++ {
		if p := &h[i]; p.Floor <= reached && slices.Contains(voters, p.Voter) {
			since = &p.Asked
			missing--
		}
	}
	return since, missing == 0
}

// Lasts reports whether a lease has not ended at now, given the result of [Held.Since].
func Lasts(since *Instant, now Instant) bool {
	return since == nil || Elapsed(*since, now) < HolderDuration
}

// Earlier returns the earlier of two readings, ignoring one that is nil.
func Earlier(a, b *Instant) *Instant {
	if a == nil || b != nil && b.Own.Before(a.Own) {
		return b
	}
	return a
}
