package shard

import (
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
	"vertebra/consensus"
)

// leaseGroup presents a replica's knowledge to the rules of package lease.
type leaseGroup struct{ replica *Replica }

func (g leaseGroup) tenure() lease.Tenure {
	term, marker, leading := g.replica.Tenure()
	return lease.Tenure{Leading: leading, Term: term, Marker: marker}
}

// Members implements lease.Group.
func (g leaseGroup) Members() lease.Members {
	return g.describe(g.replica.Group().Membership.Members())
}

// describe converts a configuration, whose times are from the system clock.
func (g leaseGroup) describe(m consensus.Members) lease.Members {
	now := time.Now()
	return lease.Members{
		Servers:      m.Servers,
		Committed:    m.Committed,
		AllHonour:    g.replica.Host.Places.Leases(m.Servers),
		SinceChange:  now.Sub(m.Changed),
		SinceRemoval: now.Sub(m.Removed),
	}
}

// Match implements lease.Group.
func (g leaseGroup) Match(server raft.ServerID, term uint64) uint64 {
	return g.replica.AsLeader.Matches.In(term, server)
}

// LastHeard implements lease.Group. This node must have entered term.
func (g leaseGroup) LastHeard(voter, server raft.ServerID, term uint64) (time.Time, bool) {
	r := g.replica
	if string(voter) != r.Server {
		return r.Host.failover.survey.latest(string(voter)).heardFrom(string(server), r.ID, term)
	}
	silence := r.Host.Peers.Contact(string(server)).Silence
	return r.Clock.Base.Now().Add(-silence), true
}
