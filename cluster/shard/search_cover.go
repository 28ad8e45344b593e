package shard

import (
	"slices"
	"sync/atomic"
	"time"

	"vertebra/cluster/shard/lease"
)

// coverCache holds the latest cover for one RefreshInterval. A stale cover is safe, because a node rejects a search of
// a shard that it no longer serves.
type coverCache struct{ latest atomic.Pointer[cachedCover] }

// cachedCover is an immutable cover that leaves no shard out.
type cachedCover struct {
	shards []*Shard
	parts  []coverPart
	made   time.Time
}

// get is like [cover]. The caller must not modify the parts.
func (c *coverCache) get(shards []*Shard, failing map[string]bool, now time.Time) (parts []coverPart, left []*Shard) {
	if len(failing) > 0 {
		c.latest.Store(nil)
		return cover(shards, failing)
	}
	if old := c.latest.Load(); old != nil && lease.Elapsed(old.made, now) < RefreshInterval && slices.Equal(old.shards, shards) {
		return old.parts, nil
	}
	parts, left = cover(shards, nil)
	if len(left) == 0 && len(shards) > 1 { // a query of one shard must not displace the cover of all
		c.latest.Store(&cachedCover{slices.Clone(shards), parts, now})
	}
	return parts, left
}

// coverPart is the set of shards assigned to one node.
type coverPart struct {
	server string
	shards []*Shard
}

// cover assigns shards to a few nearby nodes by greedy set cover, weighted by round-trip time. A shard whose preferred
// replica is in this data centre is searched in it. Shards without an available replica are returned in left.
func cover(shards []*Shard, failing map[string]bool) (parts []coverPart, left []*Shard) {
	holders := make([][]remoteReplica, len(shards))
	for i, s := range shards {
		holders[i] = slices.DeleteFunc(s.RemoteReplicas(), func(at remoteReplica) bool { return failing[at.server] })
		if len(holders[i]) == 0 {
			left = append(left, s)
		} else if holders[i][0].sameCentre {
			holders[i] = slices.DeleteFunc(holders[i], func(at remoteReplica) bool { return !at.sameCentre })
		}
	}
	for best := bestHolder(holders); best != ""; best = bestHolder(holders) {
		p := coverPart{server: best}
		for i, at := range holders {
			if slices.ContainsFunc(at, func(c remoteReplica) bool { return c.server == best }) {
				holders[i] = nil
				p.shards = append(p.shards, shards[i])
			}
		}
		parts = append(parts, p)
	}
	return parts, left
}

// bestHolder returns the server with the most shards relative to its round-trip time, or "" if there are no holders.
// The time counts as at least equallyNear, and the lower rank wins a tie.
func bestHolder(holders [][]remoteReplica) string {
	var best remoteReplica
	worth := map[string]float64{}
	for _, replicas := range holders {
		for _, at := range replicas {
			worth[at.server] += float64(equallyNear) / float64(max(at.roundTrip, equallyNear))
			if w, most := worth[at.server], worth[best.server]; w > most || w == most && at.rank < best.rank {
				best = at
			}
		}
	}
	return best.server
}
