package shard

import (
	"sync/atomic"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
)

// Shard is a node's handle for one shard, whether or not the node has a replica of it.
type Shard struct {
	ID base.ShardID
	// Slots is the shard's range when this node learned of it. Claim returns the current range.
	Slots SlotRange
	Host  *Host
	// Queue serialises this node's transactions per subject. On the leader, other nodes' turns join the same queue.
	Queue *SubjectQueue
	turns turns
	table *Table // nil for a shard used on its own
	// parent is the previous owner of the slots in this node's routes, or nil for an original shard.
	parent *Shard
	// generation comes from the shard's last claim in the routes.
	generation atomic.Uint32
	// local is the local replica, or nil.
	local atomic.Pointer[Replica]
	// leaderHint is the latest leader hint, used when no local replica knows the leader.
	leaderHint atomic.Pointer[string]
	// remote caches the other replicas.
	remote atomic.Pointer[replicaList]
	// probe is set while the node checks whether the shard has a leader.
	probe atomic.Pointer[LeaderProbe]
	// watchedLeader is the leader at the last check of [Table.WatchLeaders], whose goroutine owns it.
	watchedLeader string
	// unarchived, if set, is the part of the local log that backups still need.
	unarchived atomic.Pointer[LogClaim]
}

// Generation returns the generation of the shard's last claim in the routes.
func (s *Shard) Generation() uint32 { return s.generation.Load() }

// Local returns the local replica, or nil. Its raft group may not be open yet.
func (s *Shard) Local() *Replica { return s.local.Load() }

// Running returns the local replica if its raft group is open, and nil otherwise. s may be nil.
func (s *Shard) Running() *Replica {
	if s == nil {
		return nil
	}
	if r := s.Local(); r != nil && r.Group() != nil {
		return r
	}
	return nil
}

// Attach makes r the local replica, so that requests can reach it. The caller serialises Attach and Detach.
func (s *Shard) Attach(r *Replica) { s.local.Store(r) }

// Detach stops routing requests to the local replica and returns it, or nil if there is none. It does not close it.
func (s *Shard) Detach() *Replica { return s.local.Swap(nil) }

// LocalLeader returns the local replica if it believes itself to be the leader, and nil otherwise.
func (s *Shard) LocalLeader() *Replica {
	r := s.Local()
	if r == nil || r.Group() == nil || r.IsStuck() || r.LacksState() {
		return nil // such a replica cannot serve, and the watchdog hands its leadership over
	}
	if leader, _ := r.Group().Leader(); leader != s.Host.Server {
		return nil
	}
	return r
}

// Follows reports whether the local replica regards leader as the leader. It returns true if there is no local replica.
func (s *Shard) Follows(leader string) bool {
	r := s.Local()
	if r == nil || r.Group() == nil {
		return true
	}
	known, _ := r.Group().Leader()
	return known == leader
}

// avoids reports whether a server is silent and has been replaced, so that a request to it would only wait.
func (s *Shard) avoids(server string) bool {
	return s.Host.failover.isReplaced(server) && (s.Running() == nil || !s.Follows(server))
}

// leaderChanged reports whether this node knows of a leader other than the given one. Outstanding proposals to the old
// leader may have committed, so only those with a request ID are retried.
func (s *Shard) leaderChanged(leader string) bool {
	r := s.Running()
	if r == nil {
		hint := s.leaderHint.Load()
		return hint != nil && *hint != leader && s.Host.failover.isDeposed(leader)
	}
	known, _ := r.Group().Leader()
	return known != "" && known != leader
}

// Leader returns the probable leader, or "". It consults the local replica, the last hint and the placement, in that
// order.
func (s *Shard) Leader() string {
	if r := s.Local(); r != nil && r.Group() != nil && !r.IsStuck() {
		if leader, _ := r.Group().Leader(); leader != "" {
			return leader
		}
	}
	if hint := s.leaderHint.Load(); hint != nil {
		return *hint
	}
	return s.Host.Places.Leader(s.ID)
}

// SetLeaderHint sets the leader hint. The empty string clears it.
func (s *Shard) SetLeaderHint(leader string) {
	if leader == "" {
		s.leaderHint.Store(nil)
		return
	}
	s.leaderHint.Store(&leader)
}

// leaderAt returns the server to try in the given attempt. It alternates between the probable leader and each remote
// replica, which may return a better hint.
func (s *Shard) leaderAt(attempt int) string {
	if attempt%2 == 0 {
		if leader := s.Leader(); leader != "" {
			return leader
		}
	}
	away := s.RemoteReplicas()
	if len(away) == 0 {
		return ""
	}
	return away[attempt/2%len(away)].Server
}

// NotLeaderResponse returns a "not leader" RPC response, with a leader hint if one is known.
func (s *Shard) NotLeaderResponse() []byte {
	leader := ""
	if r := s.Local(); r != nil && r.Group() != nil {
		leader, _ = r.Group().Leader()
	}
	return append([]byte{byte(rpc.StatusNotLeader)}, leader...)
}
