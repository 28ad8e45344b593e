package shard

import (
	"cmp"
	"math"
	"time"

	"vertebra/consensus/transport"
)

const (
	// silenceLimit is how long a nearby leader may be silent. Its heartbeats are up to 140 ms apart, so this tolerates a
	// pause of 200 ms.
	silenceLimit = 350 * time.Millisecond
	// reconnectLimit is how long a nearby leader may take to replace a broken connection. It redials within 50 ms.
	reconnectLimit = 100 * time.Millisecond
	// limitsTimeout is the election timeout to which both limits apply. A longer one lengthens them in proportion.
	limitsTimeout = 600 * time.Millisecond
	// handshakeTrips is the number of round trips that a new connection takes.
	handshakeTrips = 3
	// jitterFactor converts the variation of recent round trips, which busy cores cause, into a longer limit.
	jitterFactor = 4
	// doubtLead is how long before its limit a peer is in doubt. The voters compare their logs in that time.
	doubtLead = 100 * time.Millisecond
	// rivalPatience is how long after the limit a voter defers to voters that have not reported or do not agree yet.
	rivalPatience = 150 * time.Millisecond
)

// overdue returns how long ago a peer passed its limit, or a negative duration if it has not. Silence counts only
// for the time attentive, in which this node is known to have been running.
func overdue(c transport.Contact, attentive, electionTimeout time.Duration) time.Duration {
	if !c.Known {
		return math.MaxInt64
	}
	scale := float64(max(electionTimeout, limitsTimeout)) / float64(limitsTimeout)
	// Raft sends a heartbeat only after the response to the last, so distance widens the gaps.
	limit := time.Duration(scale*float64(silenceLimit)) + c.RoundTrip + jitterFactor*c.Jitter
	late := min(c.Silence, attentive) - limit
	if c.Broken > 0 {
		limit = time.Duration(scale*float64(reconnectLimit)) + handshakeTrips*c.RoundTrip
		late = max(late, c.Broken-limit)
	}
	return late
}

// voterState is what a voter has reported about a shard whose leader is silent.
type voterState struct {
	replicaReport
	// doubts means that the leader is in doubt at that voter too.
	doubts bool
	// rank decides between equal logs.
	rank uint64
}

// ballot is one voter's knowledge of a shard whose leader is silent.
type ballot struct {
	own    voterState
	others []voterState
	// voters is the size of the configuration. awaited counts its voters that are not in doubt but have not reported.
	voters, awaited int
	// late is how long ago the leader passed its limit at this voter.
	late time.Duration
}

// shouldStand reports whether the voter should start an election. It needs a majority that doubts the leader and would
// vote for it. All voters apply the same order to the same reports, so that only one of them stands.
func (b ballot) shouldStand() bool {
	patient := b.late < rivalPatience
	if b.late < 0 || !b.own.MayStand || patient && b.awaited > 0 {
		return false
	}
	votes := 1
	for _, v := range b.others {
		better := cmp.Or(cmp.Compare(v.Last, b.own.Last), cmp.Compare(v.rank, b.own.rank)) > 0
		switch {
		case v.Term > b.own.Term: // an election has begun
			return false
		case v.Term < b.own.Term:
		case better && v.MayStand && (v.doubts || patient):
			return false
		case v.doubts && v.Last <= b.own.Last:
			votes++
		}
	}
	return votes > b.voters/2
}
