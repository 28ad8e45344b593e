package health

import (
	"errors"
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// cutOffAfter is how long a node may be without the control group's leader before it counts as cut off. It is a
	// time, because the rounds of such a node are slow.
	cutOffAfter = 5 * time.Second
	// promptWithin is how soon a peer must respond to be of use for a read.
	promptWithin = 300 * time.Millisecond
	// A node is unreliable once failsAt of its last eight rounds were bad, until at most recoversAt of them are.
	failsAt, recoversAt = 4, 1
)

// ControlContact describes a node's own contact with the control group's leader.
type ControlContact struct {
	// Follows means that the node knows a leader. Current means that it has also just confirmed its replica with it.
	Follows, Current bool
}

// majority decides whether a load balancer should use a node. Two kinds of evidence count against it:
//
//   - For longer than an election takes, neither the node nor a peer that it reaches has known the control group's leader.
//     That applies to all nodes if the group has no majority, and ends as soon as there is a leader.
//   - In half of the recent rounds, its replica was not current and no peer responded promptly. Its own links are then at
//     fault, and it fails most reads although a leader gets through now and then. That ends only after several good rounds.
//
// The goroutine that calls noteRound owns bad. The other fields may be read without a lock.
type majority struct {
	// bad has a bit for each recent round, which is set if the round was bad.
	bad        uint8
	unreliable atomic.Bool
	// leaderlessSince is when rounds stopped finding the leader, here or at a peer. It is nil if they do.
	leaderlessSince atomic.Pointer[time.Time]
}

// noteRound records a round that began at a time. A peer reports only the leader that it follows itself, so nodes that
// are cut off together cannot vouch for each other. busy means that the node's cores are saturated.
//
// Saturated cores explain a late response, but not the lack of any. They must not excuse that, because the requests that
// pile up behind bad links are themselves a load.
func (m *majority) noteRound(began time.Time, own ControlContact, reports map[string]witnessReport, busy bool) {
	found, prompt := own.Follows, own.Current
	for _, report := range reports {
		found = found || report.followsControl
		prompt = prompt || busy || report.took <= promptWithin
	}
	if found {
		m.leaderlessSince.Store(nil)
	} else {
		m.leaderlessSince.CompareAndSwap(nil, &began)
	}
	m.bad <<= 1
	if !prompt {
		m.bad |= 1
	}
	if count := bits.OnesCount8(m.bad); count >= failsAt {
		m.unreliable.Store(true)
	} else if count <= recoversAt {
		m.unreliable.Store(false)
	}
}

var (
	errCutOff     = errors.New("the node reaches no leader of the control group")
	errUnreliable = errors.New("the node has often failed to reach its peers in the last few seconds; check its network")
)

// check returns an error if a load balancer should avoid the node. follows reports whether it knows the leader now.
func (m *majority) check(follows bool) error {
	if since := m.leaderlessSince.Load(); !follows && since != nil && time.Since(*since) >= cutOffAfter {
		return errCutOff
	}
	if m.unreliable.Load() {
		return errUnreliable
	}
	return nil
}
