package shard

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
)

// A copy of a large shard takes hours, and is wasted unless the log that follows its snapshot still exists afterwards.
// While a member is copying, no other replica therefore takes a raft snapshot. Whichever of them leads, it has that log,
// and any snapshot that it offers again is older than the copied state and costs nothing. The receiver judges its own
// progress, and the replica that keeps the log its own disk.

// CopyClaim is the response to CallCopy: the log that a replica needs in order to catch up. Only Stored is set if the
// replica believes that it has caught up.
type CopyClaim struct {
	// From is the first entry that it needs, or 0 if it has caught up or has stalled.
	From uint64 `json:"from,omitempty"`
	// Copying means that it is receiving a snapshot or has received one. Such a claim outlasts a restart of its node.
	Copying bool `json:"copying,omitempty"`
	// Behind means that it has not caught up, even if it claims nothing.
	Behind bool `json:"behind,omitempty"`
	// Stored is the last index of its log.
	Stored uint64 `json:"stored,omitempty"`
}

// HandleCopy handles CallCopy.
func (t *Table) HandleCopy(body []byte) ([]byte, error) {
	return rpc.HandleJSON(body, func(id base.ShardID) (claim CopyClaim, err error) {
		s := t.ShardByID(id)
		if s == nil {
			return CopyClaim{Behind: true}, nil
		}
		r := s.Local()
		if r == nil {
			return CopyClaim{Behind: true}, nil
		}
		if r.Group() == nil && !r.LacksState() {
			return claim, base.ErrUnavailable // it may be about to resume a copy
		}
		_, claim = r.observeCopy()
		if g := r.Group(); g != nil && !r.LacksState() { // entries are of no use without the state
			claim.Stored = g.LastIndex()
		}
		return claim, nil
	})
}

// copyClaims holds when each member that is copying last said so. It is safe for concurrent use.
type copyClaims struct {
	mu    sync.Mutex
	heard map[raft.ServerID]time.Time
}

// update records a member's claim, or its silence if claim is nil, and reports whether the member is copying. A node
// that restarts while it catches up forgets its copy, so that lasts for as long as the member claims any log.
func (c *copyClaims) update(now time.Time, member raft.ServerID, claim *CopyClaim) (copying bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.heard, func(_ raft.ServerID, at time.Time) bool { return now.Sub(at) > CopyStallTimeout })
	_, copying = c.heard[member]
	if claim == nil {
		return copying
	}
	continues := copying && claim.From > 0
	if !claim.Copying && !continues {
		delete(c.heard, member)
		return false
	}
	if c.heard == nil {
		c.heard = map[raft.ServerID]time.Time{}
	}
	c.heard[member] = now
	return true
}

// claimTimeout is how long a replica waits for another member's claim.
const claimTimeout = time.Second

// fetchClaim asks a member for its claim. It returns nil if there is no response.
func (r *Replica) fetchClaim(ctx context.Context, member raft.ServerID) *CopyClaim {
	server, err := placement.ParseServer(string(member))
	if err != nil || !r.Host.Peers.Alive(server) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	var claim CopyClaim
	if r.Host.CallJSON(ctx, string(member), rpc.CallCopy, r.ID, &claim) != nil {
		return nil
	}
	return &claim
}

// keepForCopy reports whether another member is copying, and the disk has room to keep the whole log for it. It also
// reviews the log for the members that are away or behind.
func (r *Replica) keepForCopy(ctx context.Context) bool {
	if r.Group() == nil {
		return true // the compactor asks again
	}
	needs := r.reviewMembers(ctx, nil)
	return slices.Contains(slices.Collect(maps.Values(needs)), needsSnapshotLog) && r.Host.Disk.HasRoom()
}

// keepLogFrom returns the lowest log index that a lagging member needs, or 0 if there is none. It ignores unreachable
// members, for which keepForAbsent provides. Unlike keepForCopy it needs no response from the member, and
// the limits for retention apply.
func (r *Replica) keepLogFrom() (from uint64) {
	term, _, leading := r.Tenure()
	if !leading || r.Host.Disk.IsReadOnly() {
		return 0
	}
	for _, member := range r.Group().Membership.Members().Servers {
		has := r.AsLeader.Matches.In(term, member.ID)
		server, err := placement.ParseServer(string(member.ID))
		if err == nil && has > 0 && has < cmp.Or(from, r.Visible.Load()) && r.Host.Peers.Alive(server) {
			from = has // not has+1: raft's consistency check needs the previous entry
		}
	}
	return from
}
