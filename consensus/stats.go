package consensus

import "fmt"

// Stats summarises a group's state. The fields are not read atomically as a set.
type Stats struct {
	Group          uint32
	State          string // Leader, Follower, Candidate, Shutdown
	LeaderID       string
	Term           uint64
	FirstIndex     uint64 // of the log; 0 when it is empty
	LastIndex      uint64
	CommitIndex    uint64
	AppliedIndex   uint64
	SnapshotIndex  uint64
	Voters         int
	QueuedPayloads int
	QueuedBytes    int
}

// Stats returns a summary of the group's state.
func (g *Group) Stats() Stats {
	first, _ := g.logs.FirstIndex()
	id, _ := g.Leader()
	g.queue.mu.Lock()
	payloads, bytes := len(g.queue.waiting), g.queue.bytes
	g.queue.mu.Unlock()
	return Stats{
		Group:          g.config.Group,
		State:          g.raft.State().String(),
		LeaderID:       id,
		Term:           g.raft.CurrentTerm(),
		FirstIndex:     first,
		LastIndex:      g.raft.LastIndex(),
		CommitIndex:    g.raft.CommitIndex(),
		AppliedIndex:   g.AppliedIndex(),
		SnapshotIndex:  g.snapshots.index(),
		Voters:         len(g.servers.load().voters),
		QueuedPayloads: payloads,
		QueuedBytes:    bytes,
	}
}

// String renders the stats on one line, for operators, tests and the debug tool.
func (s Stats) String() string {
	return fmt.Sprintf("group %d: %s in term %d, leader %q, log %d..%d, committed %d, applied %d, snapshot %d, voters %d, queued %d (%d bytes)",
		s.Group, s.State, s.Term, s.LeaderID, s.FirstIndex, s.LastIndex, s.CommitIndex, s.AppliedIndex,
		s.SnapshotIndex, s.Voters, s.QueuedPayloads, s.QueuedBytes)
}
