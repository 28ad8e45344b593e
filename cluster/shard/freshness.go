package shard

import (
	"time"

	"vertebra/cluster/shard/leasepolicy"
	"vertebra/storage/record"
)

// Level is the consistency level of a read.
type Level uint8

// The consistency levels.
const (
	// Linearizable reads see every write acknowledged before they began. This is the default.
	Linearizable Level = iota
	// Bounded reads are at most Freshness.MaxAge out of date.
	Bounded
	// Positioned reads see at least Freshness.Position, with no bound on staleness.
	Positioned
)

// Freshness is a read's consistency requirement. The zero value is linearizable. Position applies at every level, so a
// Bounded read must satisfy both Position and MaxAge.
type Freshness struct {
	Level    Level
	MaxAge   time.Duration
	Position Position
	// OwnClock measures MaxAge by the node's own clocks alone; see [Recent].
	OwnClock bool
	// Local is for a reader that needs this node's own state. It then gets a remote view only if no local replica serves.
	Local bool
	// If set, the reader needs only these tables of the control group, and always gets a local view.
	Tables []record.Table

	scope    scope
	patience patience
}

// Recent returns the freshness of the node's own look-ups and jobs, which accept data up to maxAge old. The time for which
// a hypervisor pauses the node does not count, so they stay local on every machine. A bound that a client has asked for
// must not use it.
func Recent(maxAge time.Duration) Freshness {
	return Freshness{Level: Bounded, MaxAge: maxAge, OwnClock: true}
}

// patience says when a replica returns ErrNoReplica instead of waiting until it is fresh enough. The zero value
// always waits.
type patience uint8

const (
	// waitUnlessStranded is for a peer's read, which should not wait for a leader that is in doubt.
	waitUnlessStranded patience = iota + 1
	// waitNever is for a local read before its race.
	waitNever
)

// mayWait reports whether a read may wait at the replica. On a standalone node there is no other.
func (r *Replica) mayWait(f Freshness) bool {
	switch f.patience {
	case waitUnlessStranded:
		return !r.isStranded()
	case waitNever:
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

// isLastResort reports whether the local replica is unlikely to satisfy f soon. Apart from a stranded one, that is one
// whose polls fail, as while raft backs off from a follower that was unreachable.
func (r *Replica) isLastResort(f Freshness) bool {
	if _, recent := r.isRecent(f, new(reliance)); recent || r.Lease.SeemsValid() {
		return false
	}
	age, _ := r.Age()
	return age > leasepolicy.MaxAge || r.isStranded()
}

// scope selects the pending writes for which a leased reader waits.
type scope uint8

const (
	// scopeUsual is the slot for a view, and the whole shard for a search.
	scopeUsual scope = iota
	// scopeConflicts is the subject for a view, and the writes that could change the result for a search.
	scopeConflicts
	// scopeShard is the whole shard. It is never sent to another node.
	scopeShard
)

// forPeer returns f as another node may receive it.
func (f Freshness) forPeer() Freshness {
	if f.scope != scopeConflicts {
		f.scope = scopeUsual
	}
	return f
}
