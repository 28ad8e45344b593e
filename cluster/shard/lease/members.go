package lease

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Members is the latest raft configuration in a replica's log.
type Members struct {
	Servers   []raft.Server // voters and non-voters
	Committed bool
	// AllHonour means that each of the servers, if it became the leader, would wait for earlier leases.
	AllHonour bool
	// SinceChange is the time since the replica last learned of a change, and SinceRemoval of a change that removed a
	// server. A restart counts as both.
	SinceChange, SinceRemoval time.Duration
}

// MayHold reports whether a server may receive a lease. Every possible next leader must honour it, and must know the
// holder as a member. An uncommitted configuration shows neither, because it can be rolled back.
func (m Members) MayHold(server raft.ServerID) bool {
	isMember := slices.ContainsFunc(m.Servers, func(s raft.Server) bool { return s.ID == server })
	return m.Committed && m.AllHonour && isMember
}
