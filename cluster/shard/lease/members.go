package lease

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Members is the latest raft configuration in a replica's log, committed or not.
type Members struct {
	Index   uint64        // of its entry
	Servers []raft.Server // voters and non-voters
	Voters  []raft.ServerID
	// EarlierVoters are those of the configuration before. It is empty if they are unknown.
	EarlierVoters []raft.ServerID
}

// Has reports whether a server is a member.
func (m Members) Has(server raft.ServerID) bool {
	return slices.ContainsFunc(m.Servers, func(s raft.Server) bool { return s.ID == server })
}

// IsVisible reports whether a visible index covers the configuration. Only then may a leader change it.
func (m Members) IsVisible(visible uint64) bool { return m.Index <= visible }

// Log is the state of a replica's log. The caller must read the fields in their order.
type Log struct {
	// Erased is the end of the log of an earlier replica on the same server, whose acknowledgements still count, or 0.
	Erased             uint64
	Visible, Committed uint64
	// Last includes a snapshot, and hence the split that has created a shard. Only a voter needs it.
	Last    uint64
	Members Members
}

// end returns an index that covers every entry that the server has acknowledged and that may be committed.
func (l Log) end() uint64 { return max(l.Last, l.Erased) }

// Reached returns the index up to which the log is visible. A copied state can be ahead of the log, and hence of Members.
func (l Log) Reached() uint64 { return min(l.Visible, l.Committed) }
