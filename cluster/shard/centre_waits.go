package shard

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard/readtrace"
)

// The functions in this file note in a read's trace that it waits for another data centre. They decide by where the nodes
// are, never by how long the wait takes. A leased read without a conflict calls none of them.

// isFar reports whether a server is known to be in another data centre.
func (h *Host) isFar(server string) bool {
	centre := h.CentreOfServer(server)
	return centre != "" && centre != h.DataCentre
}

// noteCall notes a wait for a server's response.
func (h *Host) noteCall(ctx context.Context, server string) {
	if trace := readtrace.From(ctx); trace != nil && h.isFar(server) {
		trace.Note(readtrace.Waited)
	}
}

// noteCentres notes a wait of a replica, which may be nil. A confirmation needs the leader and a majority of the voters.
// Catching up needs no other node. Any other entry, such as a new leader's marker, needs every member in order to become
// visible, because a follower cannot know which of them hold leases.
func (r *Replica) noteCentres(ctx context.Context, cause readtrace.Cause, leader string) {
	trace := readtrace.From(ctx)
	if r == nil || r.Group() == nil || trace == nil || trace.Has(readtrace.Waited) || cause == readtrace.CatchUp {
		return
	}
	var far bool
	if cause == readtrace.Confirmation {
		far = r.Host.isFar(leader) || r.majorityNeedsFarVoter()
	} else {
		isFar := func(member raft.Server) bool { return r.Host.isFar(string(member.ID)) }
		far = slices.ContainsFunc(r.Group().Membership.Members().Servers, isFar)
	}
	if far {
		trace.Note(readtrace.Waited)
	}
}

// majorityNeedsFarVoter reports whether the shard has a voter in another data centre, and no live majority in this one.
func (r *Replica) majorityNeedsFarVoter() bool {
	voters, _ := r.Group().Membership.Voters()
	near, anyFar := 0, false
	for _, id := range voters {
		if r.Host.isFar(string(id)) {
			anyFar = true
			continue
		}
		server, err := placement.ParseServer(string(id))
		if err == nil && r.Host.Peers.Alive(server) {
			near++
		}
	}
	return anyFar && near <= len(voters)/2
}
