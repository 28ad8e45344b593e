package shard

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
)

// A copy of a large shard takes hours, and is wasted unless the log that follows its snapshot still exists afterwards.
// Before a replica compacts its log, it therefore asks the other members what they need. Followers ask too, because any
// of them may lead by then. The receiver judges its own progress, and the replica that keeps the log its own disk.

// CopyClaim is the response to CallCopy: the log that a replica needs in order to catch up.
type CopyClaim struct {
	// From is the first entry that it needs, or 0 if it has caught up or has stalled.
	From uint64 `json:"from,omitempty"`
	// Copying means that it is receiving a snapshot or has received one. Such a claim outlasts a restart of its node.
	Copying bool `json:"copying,omitempty"`
}

// HandleCopy handles CallCopy.
func (t *Table) HandleCopy(body []byte) ([]byte, error) {
	return HandleJSON(body, func(id ShardID) (claim CopyClaim, err error) {
		s := t.ShardByID(id)
		if s == nil {
			return claim, nil
		}
		r := s.Local()
		if r == nil {
			return claim, nil
		}
		if r.Group() == nil && !r.restoring.Load() {
			return claim, ErrUnavailable // it may be about to resume a copy
		}
		_, claim = r.observeCopy()
		return claim, nil
	})
}

// copyClaims holds the last claim of each other member that has made one. It is safe for concurrent use.
type copyClaims struct {
	mu sync.Mutex
	of map[raft.ServerID]heardClaim
}

type heardClaim struct {
	CopyClaim
	at time.Time
}

// update records a member's claim, or its silence if claim is nil, and returns the claim that is now in force.
func (c *copyClaims) update(now time.Time, member raft.ServerID, claim *CopyClaim) CopyClaim {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.of, func(_ raft.ServerID, old heardClaim) bool { return now.Sub(old.at) > copyStallTimeout })
	if claim == nil {
		return c.of[member].CopyClaim
	}
	if !claim.Copying {
		delete(c.of, member)
		return *claim
	}
	if c.of == nil {
		c.of = map[raft.ServerID]heardClaim{}
	}
	c.of[member] = heardClaim{*claim, now}
	return *claim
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
	if r.Host.CallJSON(ctx, string(member), CallCopy, r.ID, &claim) != nil {
		return nil
	}
	return &claim
}

// keepForCopy returns the lowest log index that another member claims, or 0 if there is none or the disk has no room.
// It ignores a claim that the log, which begins at first, can no longer satisfy.
func (r *Replica) keepForCopy(ctx context.Context, first uint64) uint64 {
	g := r.Group()
	if g == nil {
		return 0
	}
	members := g.Membership.Members().Servers
	needs := make([]uint64, len(members))
	var asking sync.WaitGroup
	for i, member := range members {
		if string(member.ID) == r.Server {
			continue
		}
		asking.Go(func() {
			heard := r.fetchClaim(ctx, member.ID)
			if claim := r.claims.update(r.Clock.Base.Now(), member.ID, heard); claim.From > 0 {
				needs[i] = max(claim.From, r.AsLeader.fills.offered(member.ID))
			}
		})
	}
	asking.Wait()
	needs = slices.DeleteFunc(needs, func(from uint64) bool { return from == 0 || from < first })
	if len(needs) == 0 || !r.Host.Disk.HasRoom() {
		return 0
	}
	return slices.Min(needs)
}
