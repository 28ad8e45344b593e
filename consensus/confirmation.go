package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// Confirmation is like one round of [leadership.ConfirmLeadership], except that the caller asks the other voters for
// their terms. It can therefore confirm many groups with one query to each node. A Confirmation is for one goroutine.
type Confirmation struct {
	// Voters lists the group's voters, which may include this node. It must not be modified.
	Voters []raft.ServerID

	of      *leadership
	began   time.Time
	term    uint64
	needed  int // voters that must still report the term
	deposed bool
}

// BeginConfirmation begins a confirmation at the given time. It returns false unless this node has established the
// current term. The caller must send its queries afterwards.
func (l *leadership) BeginConfirmation(now time.Time) (Confirmation, bool) {
	term, _ := l.tenure.announcement()
	if term == 0 || term != l.raft.CurrentTerm() || !l.IsLeader() || l.closedErr() != nil {
		return Confirmation{}, false
	}
	servers := l.servers.load()
	c := Confirmation{Voters: servers.voterIDs, of: l, began: now, term: term, needed: len(servers.voters)/2 + 1}
	if servers.self {
		c.needed--
	}
	return c, true
}

// Add counts the term that one of the other voters has reported. It must be called at most once for each.
func (c *Confirmation) Add(term uint64) {
	c.deposed = c.deposed || term > c.term
	if term == c.term {
		c.needed--
	}
}

// Confirmed reports whether this node was the leader at some instant after the confirmation began, and in which term.
// Once it has returned true, the confirmation is over.
func (c *Confirmation) Confirmed(now time.Time) (term uint64, ok bool) {
	if c.needed > 0 || c.deposed || c.of.stillIn(c.term) != nil {
		return 0, false
	}
	if observe := c.of.config.Observers.Confirm; observe != nil {
		observe(now.Sub(c.began), true)
	}
	return c.term, true
}
