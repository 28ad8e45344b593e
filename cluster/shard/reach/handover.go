package reach

import (
	"sync"
	"time"
)

const (
	// heardLater is how much later than the leader a voter must have heard a member. It exceeds the interval between a
	// member's requests for promises plus the difference between the paths, so a member that is lost moves no leader.
	heardLater = 170 * time.Millisecond
	// handOverPause is the least time between two hand-overs of a shard by one node.
	handOverPause = 10 * time.Second
	// A leader spares a late holder that has been silent for between sparedFrom and sparedUntil. A holder with a slow disk
	// is heard more often, and a hand-over is complete by the end.
	sparedFrom, sparedUntil = 135 * time.Millisecond, 600 * time.Millisecond
)

// Link is a node's opinion of its link to a peer.
type Link struct {
	// Doubted means that the peer is in doubt, or does not respond.
	Doubted bool
	// Erratic means that the peer has lately been silent.
	Erratic bool
	// Unsteady means that the node would object to the peer's leases.
	Unsteady bool
}

// IsPoor reports whether the peer would fare badly if the node were its leader.
func (l Link) IsPoor() bool { return l.Doubted || l.Erratic || l.Unsteady }

// ShowsCut reports whether a voter's link to a member shows that only the leader's link is at fault. The silences must be
// measured up to the same moment.
//
// An erratic member does not prevent a hand-over. It has been granted a lease since its silence, as after a pause, and
// would otherwise be certain to lose it.
func ShowsCut(link Link, atVoter, atLeader time.Duration) bool {
	return !link.Doubted && !link.Unsteady && atLeader-atVoter >= heardLater
}

// HandOver limits the transfers with which a shard's leader goes around a cut link. Times are the node's uptime. The zero
// value is ready to use, and it is safe for concurrent use.
type HandOver struct {
	mu      sync.Mutex
	running bool
	// next is the earliest time for another transfer.
	next time.Duration
}

// MayBegin reports whether Begin would succeed.
func (h *HandOver) MayBegin(now time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.running && now >= h.next
}

// Begin records a transfer, and reports whether it is allowed. If so, the caller must call End.
func (h *HandOver) Begin(now time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running || now < h.next {
		return false
	}
	h.running, h.next = true, now+handOverPause
	return true
}

// End records that the transfer has succeeded or failed.
func (h *HandOver) End() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running = false
}

// Spares reports whether the leader should not object to a late holder, because a hand-over may yet save its lease.
func (h *HandOver) Spares(now, silence time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	possible := h.running || now >= h.next
	return possible && silence >= sparedFrom && silence <= sparedUntil
}
