package consensus

import (
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/quorum"
)

// BeginConfirmation is like one round of [leadership.ConfirmLeadership], except that the caller asks the other voters
// for their terms. It can therefore confirm many groups with one query to each node. BeginConfirmation returns false
// unless this node has established the current term. The caller must send its queries afterwards.
func (l *leadership) BeginConfirmation() (c quorum.Confirmation, term uint64, ok bool) {
	term, _ = l.tenure.announcement()
	if term == 0 || term != l.raft.CurrentTerm() || !l.IsLeader() || l.closedErr() != nil {
		return c, 0, false
	}
	return quorum.ForLeader(l.servers.load().voterIDs, raft.ServerID(l.config.ServerID), term), term, true
}

// ObserveConfirmation reports a confirmation from BeginConfirmation that has succeeded to Observers.Confirm.
func (l *leadership) ObserveConfirmation(took time.Duration) {
	if observe := l.config.Observers.Confirm; observe != nil {
		observe(took, true)
	}
}
