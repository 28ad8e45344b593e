package shard

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/versions"
	"vertebra/consensus"
)

// eachEarlierLease calls wait for each lease that a previous leader may have granted, with the holder's match index and
// the latest expiry. It skips holders that have the entry at index to. The caller must hold g.mu.
func (g *leaseGrants) eachEarlierLease(r *Replica, now time.Time, to uint64, wait func(has uint64, until time.Time)) {
	members := r.Group().Membership.Members()
	if now.Sub(members.Removed) < LeaderLeaseDuration {
		wait(0, g.earlier) // the removed server may hold one, and receives no entries
		return
	}
	for _, s := range members.Servers {
		has := r.AsLeader.Matches.In(g.term, s.ID)
		if string(s.ID) == r.Server || has >= to {
			continue
		}
		until := g.earlier
		if end, known := r.earlierLeaseEnd(string(s.ID), g.term, members); known && end.Before(until) {
			until = end
		}
		if now.Before(until) {
			wait(has, until)
		}
	}
}

// earlierLeaseEnd applies [leaseEnd] to a member. This node must have entered term.
func (r *Replica) earlierLeaseEnd(holder string, term uint64, members consensus.Members) (time.Time, bool) {
	// A majority of earlier voters may have confirmed the lease, and need not overlap a majority of these.
	if !members.Committed || time.Since(members.Changed) < LeaderLeaseDuration {
		return time.Time{}, false
	}
	var heard []time.Time
	voters := 0
	for _, s := range members.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		switch voter := string(s.ID); voter {
		case holder:
		case r.Server:
			silence := r.Host.Peers.Contact(holder).Silence
			heard = append(heard, r.Clock.Base.Now().Add(-silence))
		default:
			if at, reported := r.Host.failover.survey.latest(voter).heardFrom(holder, r.ID, term); reported {
				heard = append(heard, at)
			}
		}
	}
	return leaseEnd(heard, voters)
}

// surveySilentMembers requests the reports with which a new leader can stop waiting for a silent member's lease.
func (r *Replica) surveySilentMembers() {
	if r.Host.Places.Version() < versions.Release5 {
		return
	}
	isSilent := func(s raft.Server) bool { return string(s.ID) != r.Server && r.Host.failover.doubts(string(s.ID)) }
	if slices.ContainsFunc(r.Group().Membership.Members().Servers, isSilent) {
		r.Host.failover.survey.add(r.Shard)
	}
}
