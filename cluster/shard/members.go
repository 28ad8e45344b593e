package shard

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// ChangeMembers runs a change of a leader's members, which must be conditional on the configuration whose index it
// receives. If at is not 0, the configuration must be that one.
//
// Read leases need the previous change to be visible first. The visible index stops only at commands, so a marker
// follows each change.
func ChangeMembers(ctx context.Context, r *Replica, at uint64, change func(at uint64) error) error {
	members := leaseLog(r).Members
	if at != 0 && at != members.Index {
		return fmt.Errorf("%w: the members have changed", base.ErrStep)
	}
	if !members.IsVisible(r.Visible.Load()) {
		proposeMarker(ctx, r)
	}
	if !members.IsVisible(r.Visible.Load()) {
		return fmt.Errorf("%w: the previous change is not visible yet", base.ErrStep)
	}
	err := change(members.Index)
	r.Host.Background.Run(func() { proposeMarker(r.Ctx, r) }) // a change that has timed out may still be in the log
	return err
}

// proposeMarker appends a marker, and waits until it is visible.
func proposeMarker(ctx context.Context, r *Replica) {
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	_, _ = r.Shard.Propose(ctx, record.Command{Kind: record.KindMarker}) // any later command serves as well
}

// AddLearner adds an empty replica to the group. It compacts the log first, because installing a snapshot is much
// cheaper than sending, applying and indexing a long log.
func (r *Replica) AddLearner(ctx context.Context, server, address string, at uint64) error {
	if err := r.Group().Compactor.Snapshot(); err != nil {
		r.Host.Log.Info("cannot compact the log; the new replica will receive all of it", "shard", r.ID, "error", err)
	}
	// Progress left over from an earlier replica on the same server would get the empty one promoted immediately.
	r.AsLeader.Matches.forget(raft.ServerID(server))
	r.AsLeader.Reports.forget(server)
	return r.Group().Membership.AddNonvoter(ctx, server, address, at)
}

// Promote makes a learner a voter at the address that it was added with.
func (r *Replica) Promote(ctx context.Context, server string, at uint64) error {
	for _, of := range r.Group().Membership.Members().Servers {
		if string(of.ID) == server {
			return r.Group().Membership.AddVoter(ctx, server, string(of.Address), at)
		}
	}
	return base.ErrNoSuchNode
}
