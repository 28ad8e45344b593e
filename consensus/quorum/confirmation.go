package quorum

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Decision is the state of a [Confirmation].
type Decision uint8

const (
	// Undecided means that more terms, or the leader's report, are needed.
	Undecided Decision = iota
	// Confirmed means that no later leader had been elected when the read began.
	Confirmed
	// Rejected means that no further response can confirm the leader.
	Rejected
)

// Configuration is a node's knowledge of its group's voters.
type Configuration struct {
	Voters []raft.ServerID
	// Index is the log index of the configuration, or 0 if it is not known to be committed. Only a follower needs it.
	Index uint64
}

// Report is what a presumed leader states about itself.
type Report struct {
	// Leads is false if the node is not the established leader.
	Leads bool
	Term  uint64
	// Configuration is like [Configuration.Index], for the leader's voters.
	Configuration uint64
}

// Confirmation decides whether a leader's report is current.
//
// A later leader must first move a majority of the voters to a higher term. The report is therefore current if a
// majority, which may include the leader, was in the report's term after the read began. The caller must obtain every
// term and the report after the read began, and must add at most one term for each voter.
//
// A follower counts the majority among its own voters, so these must be the leader's. With three voters, it and the
// leader are a majority, and its read costs one round trip.
type Confirmation struct {
	voters        []raft.ServerID
	self, leader  raft.ServerID
	configuration uint64
	report        Report
	reported      bool
	impossible    bool
	terms         []uint64 // of the voters other than self and leader
}

// ForLeader begins the confirmation of this node's own leadership in term.
func ForLeader(voters []raft.ServerID, self raft.ServerID, term uint64) Confirmation {
	return Confirmation{voters: voters, self: self, leader: self, report: Report{Leads: true, Term: term}, reported: true}
}

// ForFollower begins the confirmation of another node's leadership. It is rejected at once unless that node is a voter
// in a committed configuration.
func ForFollower(c Configuration, self, leader raft.ServerID) Confirmation {
	impossible := c.Index == 0 || leader == self || !slices.Contains(c.Voters, leader)
	return Confirmation{voters: c.Voters, self: self, leader: leader, configuration: c.Index, impossible: impossible}
}

// Voters returns the voters among which a majority is needed. The caller must not modify them.
func (c *Confirmation) Voters() []raft.ServerID { return c.voters }

// NeedsTerm reports whether the caller must ask a voter for its term.
func (c *Confirmation) NeedsTerm(voter raft.ServerID) bool {
	return !c.impossible && voter != c.self && voter != c.leader && c.countOwn(true) < c.majority()
}

// AddTerm records the term of a voter for which NeedsTerm is true.
func (c *Confirmation) AddTerm(term uint64) { c.terms = append(c.terms, term) }

// AddReport records the leader's response to a follower.
func (c *Confirmation) AddReport(r Report) { c.report, c.reported = r, true }

// Decide returns the decision so far. ownTerm is this node's current term.
func (c *Confirmation) Decide(ownTerm uint64) Decision {
	switch {
	case c.impossible:
		return Rejected
	case !c.reported:
		return Undecided
	case !c.report.Leads, c.report.Configuration != c.configuration, ownTerm > c.report.Term:
		return Rejected
	}
	agreeing := c.countOwn(ownTerm == c.report.Term)
	for _, term := range c.terms {
		switch {
		case term > c.report.Term:
			return Rejected
		case term == c.report.Term:
			agreeing++
		}
	}
	if agreeing < c.majority() {
		return Undecided
	}
	return Confirmed
}

func (c *Confirmation) majority() int { return len(c.voters)/2 + 1 }

// countOwn counts the votes that need no query: the leader's, and this node's if it is in the leader's term.
func (c *Confirmation) countOwn(inTerm bool) (votes int) {
	for _, voter := range c.voters {
		if voter == c.leader || voter == c.self && inTerm {
			votes++
		}
	}
	return votes
}
