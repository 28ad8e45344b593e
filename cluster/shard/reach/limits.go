package reach

import (
	"math"
	"time"
)

const (
	// DoubtLead is how long before its limit a peer is in doubt. The voters compare their logs in that time.
	DoubtLead = 100 * time.Millisecond

	// silenceLimit is how long a nearby leader may be silent. Its heartbeats are up to 140 ms apart, so this tolerates a
	// pause of 200 ms.
	silenceLimit = 350 * time.Millisecond
	// reconnectLimit is how long a nearby leader may take to replace a broken connection. It redials within 50 ms.
	reconnectLimit = 100 * time.Millisecond
	// unreachableLimit is how long a peer may be without a connection for any other reason.
	unreachableLimit = time.Second
	// stallLimit is how long a peer may ignore this node before its link counts as stalled.
	stallLimit = 250 * time.Millisecond
	// limitsTimeout is the election timeout to which the limits apply. A longer one lengthens them in proportion.
	limitsTimeout = 600 * time.Millisecond
	// handshakeTrips is the number of round trips that a new connection takes.
	handshakeTrips = 3
	// jitterFactor converts the variation of recent round trips into a longer limit.
	jitterFactor = 4
	// maxAllowance bounds the time that a slow link adds to a limit.
	maxAllowance = 250 * time.Millisecond
	// patience is how long after the limit a node defers to peers that may not have noticed the silence yet.
	patience = 150 * time.Millisecond
)

// Contact is the evidence about the direct link to a peer. Its fields are those of transport.Contact.
type Contact struct {
	Known                                 bool
	Silence, Ignored, Broken, Unreachable time.Duration
	RoundTrip, Jitter                     time.Duration
}

// Limits holds the circumstances in which a node judges its peers.
type Limits struct {
	ElectionTimeout time.Duration
	// Attentive is how long the node is known to have been running. A node that was paused has yet to read what its peers
	// sent meanwhile, and may have shared the pause with them, so no longer silence counts.
	Attentive time.Duration
}

// Overdue returns how long ago a leader passed its limit for an election, or a negative duration if it has not. busy
// reports whether saturated cores, here or at the leader, may explain its varying round trips.
func (l Limits) Overdue(c Contact, busy func() bool) time.Duration {
	if !c.Known {
		return math.MaxInt64
	}
	spread := jitterFactor * c.Jitter
	if spread > maxAllowance && !busy() {
		spread = maxAllowance
	}
	// Raft sends a heartbeat only after the response to the last, so distance widens the gaps.
	return l.lateness(c, c.Silence, c.RoundTrip+spread)
}

// Unresponsive returns how long ago a peer passed its limit for a detour, or a negative duration if it has not. It also
// counts the time for which a peer that can be heard has ignored this node.
func (l Limits) Unresponsive(c Contact) time.Duration {
	late := c.Unreachable - l.scaled(unreachableLimit)
	if !c.Known {
		return late
	}
	allowance := min(c.RoundTrip+jitterFactor*c.Jitter, maxAllowance)
	return max(late, l.lateness(c, max(c.Silence, c.Ignored), allowance))
}

// IsStalled reports whether a peer is late, or has left a ping unanswered for half a second. That is too little evidence
// to act on alone, but it counts towards its [History].
func (l Limits) IsStalled(c Contact) bool {
	return l.Unresponsive(c) >= 0 || min(c.Ignored, l.Attentive) >= l.scaled(stallLimit)
}

func (l Limits) lateness(c Contact, silence, allowance time.Duration) time.Duration {
	late := min(silence, l.Attentive) - l.scaled(silenceLimit) - allowance
	if c.Broken > 0 {
		late = max(late, c.Broken-l.scaled(reconnectLimit)-handshakeTrips*c.RoundTrip)
	}
	return late
}

func (l Limits) scaled(limit time.Duration) time.Duration {
	return time.Duration(float64(limit) * float64(max(l.ElectionTimeout, limitsTimeout)) / float64(limitsTimeout))
}
