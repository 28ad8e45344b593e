package shard

import (
	"vertebra/cluster/base"
	"vertebra/cluster/shard/leasepolicy"
)

// Patience says when a replica returns ErrNoReplica instead of waiting until it is fresh enough.
type Patience uint8

const (
	// WaitAlways is for a read that has no other replica to ask, or is asking one already.
	WaitAlways Patience = iota
	// WaitUnlessStranded is for a peer's read, which should not wait for a leader that is in doubt.
	WaitUnlessStranded
	// WaitNever is for a local read before its race.
	WaitNever
)

// mayWait reports whether a read may wait at the replica. On a standalone node there is no other.
func (r *Replica) mayWait(patience Patience) bool {
	switch patience {
	case WaitUnlessStranded:
		return !r.isStranded()
	case WaitNever:
		return r.link.Load() == nil
	}
	return true
}

// isStranded reports whether the replica has no lease, and its leader is unknown or in doubt.
func (r *Replica) isStranded() bool {
	if r.Lease.SeemsValid() {
		return false
	}
	leader, _ := r.Group().Leader()
	return leader != r.Server && (leader == "" || r.Host.failover.doubts(leader) || r.Host.Relay(leader) != "")
}

// IsLastResort reports whether the local replica is unlikely to satisfy f soon. Apart from a stranded one, that is one
// whose polls fail, as while raft backs off from a follower that was unreachable.
func (r *Replica) IsLastResort(f base.Freshness) bool {
	if _, recent := r.isRecent(f, new(reliance)); recent || r.Lease.SeemsValid() {
		return false
	}
	age, _ := r.Age()
	return age > leasepolicy.MaxAge || r.isStranded()
}
